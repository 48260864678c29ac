/*
 * Runs the process of one job, and measures it.
 *
 * `node --test` cannot give a file its own priority, network or time limit. It also kills only the process that it has
 * started, and then waits for as long as a node that the test has left behind keeps the output open.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, rmSync, statSync } from 'node:fs'
import { cpuSecondsOf, killTree } from '../procfs.ts'
import type { Job } from './jobs.ts'
import { environmentWithTools } from './tools.ts'

export interface Execution {
  readonly output: string
  /** Set if the process failed. */
  readonly exitError: string | undefined
  readonly wallSeconds: number
  /** Includes the processes that the job started. Only known on Linux. */
  readonly cpuSeconds: number | undefined
}

/** A failed test may leave clients open, which reconnect forever. Its job is killed after this long without output. */
const SILENCE_AFTER_FAILURE_MS = 90_000
const WATCHDOG_INTERVAL_MS = 5000
const UNSHARE_NETWORK = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']

export const logFileOf = ({ basePath }: Job): string => `${basePath}.log`

function commandOf({ command, hasOwnNetwork, scheduling }: Job): readonly string[] {
  // os.setPriority() would miss the threads that the process has already started.
  if (scheduling === 'background' && process.platform !== 'win32') return ['nice', '-n', '19', ...command]
  const isIsolated = hasOwnNetwork && spawnSync('unshare', [...UNSHARE_NETWORK, 'true']).status === 0
  return isIsolated ? ['unshare', ...UNSHARE_NETWORK, ...command] : command
}

function hangsAfterFailure(logFile: string): boolean {
  const isSilent = Date.now() - statSync(logFile).mtimeMs >= SILENCE_AFTER_FAILURE_MS
  return isSilent && /^\s*✖ /m.test(readFileSync(logFile, 'utf8'))
}

/** Time during which other jobs may starve this one does not count toward its limit. */
function startWatchdog(job: Job, isStarved: () => boolean, kill: (reason: string) => void): NodeJS.Timeout {
  let remainingMs = job.minutesMax * 60_000
  const intervalMs = Math.min(WATCHDOG_INTERVAL_MS, remainingMs)
  return setInterval(() => {
    if (isStarved()) return
    remainingMs -= intervalMs
    if (remainingMs <= 0) kill(`it did not end within ${job.minutesMax} minutes`)
    else if (!job.isScript && hangsAfterFailure(logFileOf(job)))
      kill('a test failed, and the process did not exit')
  }, intervalMs)
}

let accountedCpuSeconds = 0

/**
 * Returns the CPU time of the children that have exited since the last call, including their descendants. Node.js does
 * not report the resource usage of a child, but Linux adds it to the parent's `cutime` and `cstime`.
 */
export function takeChildCpuSeconds(): number | undefined {
  if (process.platform !== 'linux') return undefined
  const seconds = cpuSecondsOf(process.pid).children - accountedCpuSeconds
  accountedCpuSeconds += seconds
  return seconds
}

/** Output goes to a file, because an orphaned child would keep a pipe open. */
export async function execute(job: Job, isStarved: () => boolean): Promise<Execution> {
  const startMs = performance.now()
  const logFile = logFileOf(job)
  // An orphan of an interrupted run may still be writing to the old file.
  rmSync(logFile, { force: true })
  const log = openSync(logFile, 'w')
  const [program, ...argv] = commandOf(job)
  const child = spawn(program!, argv, {
    stdio: ['ignore', log, log],
    env: {
      HYPERCACHE_NODE: 'dist',
      ...environmentWithTools(),
      FORCE_COLOR: undefined,
      NODE_TEST_CONTEXT: undefined,
    },
  })
  closeSync(log)
  let killReason: string | undefined
  const watchdog = startWatchdog(job, isStarved, (reason) => {
    killReason = reason
    killTree(child.pid!, 'SIGKILL')
  })
  const [code, signal] = await once(child, 'exit').finally(() => clearInterval(watchdog))
  const wallSeconds = (performance.now() - startMs) / 1000
  const failure = killReason ?? `it ended with ${signal ?? `exit code ${code}`}`
  return {
    output: readFileSync(logFile, 'utf8'),
    exitError: code === 0 ? undefined : failure,
    wallSeconds,
    cpuSeconds: takeChildCpuSeconds(),
  }
}
