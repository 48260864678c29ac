/**
 * Runs one node as a process: opens its ports and shuts it down gracefully on signals. Only node processes load this
 * file, because loading the whole server takes longer than anything else that `hypercache` does.
 */

import { edgePreset } from '../config/edge-preset.ts'
import type { Config } from '../config/index.ts'
import { DiskFailure } from '../disk/data-directory.ts'
import { lostLinesText } from '../runtime/log/line-sink.ts'
import { Log, type LogThreshold } from '../runtime/log/log.ts'
import { limitHeapGrowth } from '../runtime/tuning/heap.ts'
import { raiseInliningBudget } from '../runtime/tuning/inlining.ts'
import { xxhashReady } from '../store/xxhash.ts'
import { hasSecretFile } from '../transport/secret-file.ts'
import { hideSecrets, readArguments } from './arguments.ts'
import { EdgeWorker, sendToSupervisor } from './edge-worker.ts'
import { flushSpans } from './opentelemetry.ts'
import { RunningNode } from './running-node.ts'
import { standardSink } from './standard-output.ts'
import { READY, STOP } from './supervision.ts'
import { WORKER_VARIABLE } from './worker-messages.ts'

/** EX_SOFTWARE from sysexits.h. */
const EXIT_INTERNAL_ERROR = 70
/** EX_IOERR. A disk failure during the initial load exits with 1 instead, like other startup failures. */
const EXIT_DISK = 74

/** `hypercache start` and `hypercache edge`. Resolves when the ports are open. */
export async function runNode(command: 'start' | 'edge', argv: readonly string[]): Promise<void> {
  hideSecrets()
  await xxhashReady
  const workerNumber = process.env[WORKER_VARIABLE]
  delete process.env[WORKER_VARIABLE]
  const loaded = readArguments(argv, { preset: command === 'edge' ? edgePreset : undefined })
  if (loaded === undefined) return
  const { config, configFile, notices } = loaded
  if (config.number('workers') > 1 && workerNumber === undefined) {
    const { runWorkers } = await import('./run-workers.ts')
    process.exit(await runWorkers(command, argv, config))
  }
  const hasParent = process.send !== undefined
  // The parent has exited while this process was loading, so the `disconnect` event has passed.
  if (hasParent && !process.connected) return
  config.rewritesFlags = !hasParent
  const format = config.text('log-format')
  const output = standardSink('stdout', (count) => log.warning(lostLinesText(count), { lost: count }))
  const log: Log = new Log({
    sink: (line) => output.write(line),
    nowMs: () => Date.now(),
    node: workerNumber === undefined ? config.text('id') : `${config.text('id') || 'worker'}-${workerNumber}`,
    level: config.text('loglevel') as LogThreshold,
    format: format === 'pretty' || (format === 'auto' && process.stdout.isTTY) ? 'pretty' : 'json',
  })
  limitHeapGrowth()
  raiseInliningBudget()
  const running = workerNumber === undefined ? new RunningNode(config, log) : createWorker(config, log)
  running.node.state.configFile = configFile
  void running.closed.then(async () => {
    if (config.is('tracing')) await flushSpans(log)
    const { failure } = running
    if (failure instanceof DiskFailure) process.exit(running.node.state.disk?.isLoading ? 1 : EXIT_DISK)
    process.exit(failure === undefined ? 0 : EXIT_INTERNAL_ERROR)
  })
  watchProcess(log, running)
  // Without a secret file SIGHUP keeps its default action, so the node exits when its terminal closes.
  if (hasSecretFile(config)) process.on('SIGHUP', () => void running.mesh?.secretFile?.reload())
  await running.listen()
  await running.join(notices, () => {
    // Notify the parent process if there is an IPC channel, as with `hypercache mesh`.
    process.send?.(READY, undefined, undefined, () => {})
  })
}

function createWorker(config: Config, log: Log): RunningNode {
  const running = new RunningNode(config, log, { stop: () => sendToSupervisor({ kind: 'shutdown' }) })
  running.worker = new EdgeWorker(running.node)
  return running
}

function watchProcess(log: Log, running: RunningNode): void {
  let interrupts = 0
  process.on('SIGTERM', () => void running.stop('SIGTERM'))
  process.on('SIGINT', () => {
    if (++interrupts > 1) process.exit(130)
    void running.stop('SIGINT')
  })
  process.on('message', (message) => {
    if (message === STOP) void running.stop('requested by the parent process', 'host')
  })
  // The parent process that held the IPC channel, such as `hypercache mesh`, has exited.
  process.once('disconnect', () => void running.stop('disconnected', 'host'))
  process.on('uncaughtException', (error) => {
    log.warning('uncaught exception, exiting', { error: error.stack ?? String(error) })
    process.exit(EXIT_INTERNAL_ERROR)
  })
}
