/**
 * Runs the command of `hypercache exec` with this process's standard streams, forwards signals to it, and reports its
 * exit code as a shell would. The command stays in this process group, so that it can use the terminal.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { startInterruptProbe } from './interrupt-probe.ts'
import { signalChild } from './signal-child.ts'
import { batchArguments, findBatchFile } from './windows-command.ts'

const EXIT_NOT_EXECUTABLE = 126
const EXIT_NOT_FOUND = 127
const EXIT_SIGNAL_BASE = 128
const IS_WINDOWS = process.platform === 'win32'
const FORWARDED_SIGNALS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2']

/** Reads a process ID, and terminates that process when the input ends. */
const WATCHDOG_SCRIPT = 'read pid && { read end; kill "$pid"; }'

/** Resolves with the exit code. */
export async function runChildCommand(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<number> {
  const watchdog = startWatchdog()
  let child: ChildProcess | undefined
  const stopProbe = forwardSignals((signal) => signalChild(child, signal))
  try {
    child = spawnCommand(program, args, env)
    if (child.pid !== undefined) watchdog?.stdin?.write(`${child.pid}\n`)
    const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
    return code ?? EXIT_SIGNAL_BASE + constants.signals[signal]
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const reason = code === 'ENOENT' ? 'command not found' : `cannot be executed (${code ?? message})`
    process.stderr.write(`hypercache: ${program}: ${reason}\n`)
    return code === 'ENOENT' ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE
  } finally {
    await stopProbe?.()
    if (watchdog?.pid !== undefined && watchdog.kill('SIGKILL')) await once(watchdog, 'exit')
  }
}

function spawnCommand(program: string, args: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
  // Unlike a copy, process.env ignores case on Windows, where PATH is usually spelled Path.
  const batchFile = IS_WINDOWS ? findBatchFile(program, process.env, existsSync) : undefined
  if (batchFile === undefined) return spawn(program, args, { env, stdio: 'inherit' })
  return spawn(process.env.ComSpec ?? 'cmd.exe', batchArguments(batchFile, args), {
    env,
    stdio: 'inherit',
    windowsVerbatimArguments: true,
  })
}

/**
 * A terminal sends Ctrl-C to the command too, and a duplicate would make many test runners skip their cleanup. Returns a
 * function that stops the probe for such signals, if there is one.
 */
function forwardSignals(forward: (signal: NodeJS.Signals) => void): (() => Promise<unknown>) | undefined {
  if (IS_WINDOWS) {
    // Forwarding terminates the command here, so it is reserved for a repeated Ctrl-C.
    let interrupts = 0
    process.on('SIGINT', () => {
      if (++interrupts > 1) forward('SIGINT')
    })
    return undefined
  }
  for (const signal of FORWARDED_SIGNALS) process.on(signal, () => forward(signal))
  let probe = startInterruptProbe()
  process.on('SIGINT', async () => {
    const reachedGroup = probe.finish()
    probe = startInterruptProbe()
    if (!(await reachedGroup)) forward('SIGINT')
  })
  return () => probe.finish()
}

/**
 * SIGKILL cannot be forwarded, and a command that has lost its server may try to reconnect forever. The watchdog
 * notices the death of this process because its input closes. It is detached so that it survives Ctrl-C.
 */
function startWatchdog(): ChildProcess | undefined {
  // On Windows, Node.js puts its children in a job object that ends with it.
  if (IS_WINDOWS) return undefined
  const watchdog = spawn('/bin/sh', ['-c', WATCHDOG_SCRIPT], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  // The command must also run in an image without a shell.
  watchdog.on('error', () => {})
  watchdog.stdin?.on('error', () => {})
  return watchdog
}
