/**
 * Implements `hypercache import` and `hypercache export` as ordinary clients of the mesh. Because an import uses normal
 * writes, no node has to own all slots, any node may fail during it, and the keys are replicated as usual.
 */

import { lstatSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { toLatin1 } from '../../config/tokens.ts'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { printable } from '../../runtime/log/terminal.ts'
import { exportFile } from '../transfer/export-file.ts'
import { checkFile, importFile } from '../transfer/files.ts'
import { millisecondsOf, sizesOfMesh, sum } from '../transfer/key-pages.ts'
import { LiveImport, type LiveOptions } from '../transfer/live-import.ts'
import { ProgressDisplay } from '../transfer/progress-display.ts'
import { ReplicationRefused, RestartRequired } from '../transfer/redis-replica.ts'
import { type Address, Server, TransferError } from '../transfer/server.ts'
import { suspendExpiry, Target } from '../transfer/target.ts'
import { credentialsOf, parseRedisUrl, respAddressOf } from './connection.ts'
import type { CommandContext } from './invocation.ts'
import { EXIT, Failure } from './node-api.ts'

const ATTEMPTS_MAX = 3
/** Time allowed for a closed connection's in-flight writes to finish. */
const SETTLE_MS = 1000
const INCOMPLETE = 'The mesh may hold a part of the data. Empty it with FLUSHALL before the next import.'

/** Returns the exit code. */
export async function runTransfer(name: 'import' | 'export', context: CommandContext): Promise<number> {
  const progress = new ProgressDisplay(context.terminal.err)
  try {
    const run = name === 'import' ? runImport : runExport
    context.terminal.out.write(`${printable(await run(context, progress))}\n`)
    return EXIT.ok
  } catch (error) {
    const isExpected =
      error instanceof TransferError || error instanceof Failure || 'syscall' in (error as Error)
    if (!isExpected) throw error
    progress.log(`hypercache: ${(error as Error).message}`)
    return error instanceof Failure ? error.exitCode : EXIT.problem
  } finally {
    progress.stop()
  }
}

function addressOfMesh(context: CommandContext): Address {
  if (parseRedisUrl(context.flags.get('url'))?.database)
    throw new Failure('all databases are transferred: remove the database from the URL', EXIT.usage)
  return respAddressOf(context, true)
}

/** Parses the source URL. Returns undefined if the operand is a file path. */
function addressOfSource({ config, operand, terminal }: CommandContext): Address | undefined {
  if (!/^\w+:\/\//.test(operand)) return undefined
  const url = parseRedisUrl(operand)
  if (url === undefined || url.database !== 0)
    throw new Failure(
      'specify the source as redis://HOST:PORT or redis://USER:PASSWORD@HOST:PORT; rediss:// uses TLS. All databases are imported',
      EXIT.usage,
    )
  const password = url.password || toLatin1(terminal.environment.SOURCE_PASSWORD ?? '')
  if (url.username !== '' && password === '')
    throw new Failure(
      'the source URL has a user but no password: use redis://:PASSWORD@HOST, or set SOURCE_PASSWORD',
      EXIT.usage,
    )
  const credentials = credentialsOf(url.username, password)
  return { host: url.host, port: url.port, credentials, tls: url.isTls ? config : undefined }
}

/** Returns a promise that never resolves, and rejects on SIGINT or SIGTERM. Call `end` to remove the handlers. */
function interruption(): { readonly signalled: Promise<never>; end(): void } {
  const { promise: signalled, reject } = Promise.withResolvers<never>()
  const onSignal = (): void => reject(new TransferError('the transfer was stopped'))
  process.once('SIGINT', onSignal).once('SIGTERM', onSignal)
  return { signalled, end: () => void process.off('SIGINT', onSignal).off('SIGTERM', onSignal) }
}

async function runExport(context: CommandContext, progress: ProgressDisplay): Promise<string> {
  // The finished export is renamed into place, which would replace a device, pipe or symbolic link.
  if (context.operand === '-' || lstatSync(context.operand, { throwIfNoEntry: false })?.isFile() === false)
    throw new Failure('an export can only be written to a regular file', EXIT.usage)
  const { end, signalled } = interruption()
  const stopping = new AbortController()
  // The export then fails, and removes its file.
  signalled.catch((error) => stopping.abort(error))
  const options = { isForValkey: context.flags.has('valkey'), signal: stopping.signal }
  return exportFile(context.operand, addressOfMesh(context), options, progress).finally(end)
}

async function runImport(context: CommandContext, progress: ProgressDisplay): Promise<string> {
  const { flags, operand } = context
  const [address, source, skips] = [addressOfMesh(context), addressOfSource(context), flags.has('skip')]
  const [control, target] = [Server.at(address), new Target(Server.ofMesh(address))]
  const stopping = new AbortController()
  try {
    // The source comes first, so that nobody is told to empty the mesh for data that cannot be read.
    if (source !== undefined) await assertReachable(source)
    const total = source === undefined ? await checkFile(operand, target.skipped) : 0
    target.skipped.assertAllowed(skips)
    await assertCanImport(control, source === undefined && flags.has('force'))
    const options = {
      skips,
      scans: flags.has('scan'),
      waitForCutover: flags.has('switch') ? undefined : waitForCutover,
    }
    return await whileSuspended(control, stopping, async () => {
      if (source !== undefined)
        return runLiveImport(address, { ...options, source }, progress, stopping.signal)
      const result = await importFile(operand, total, target, progress)
      target.skipped.assertAllowed(skips)
      return withSkipped(result, target)
    })
  } finally {
    target.mesh.close()
    control.close()
  }
}

/** Throws if the address, the certificate or the login is wrong. */
async function assertReachable(address: Address): Promise<void> {
  const server = Server.at(address)
  await server.sendOnce([['PING']]).finally(() => server.close())
}

async function assertCanImport(mesh: Server, mayHaveKeys: boolean): Promise<void> {
  const [, untilMs] = (await mesh.call('CONFIG', 'GET', 'import-until')) as Buffer[]
  if (untilMs === undefined)
    throw new TransferError(`${mesh.name} is not a mesh node: specify one with --host and --port`)
  if (Number(untilMs) > millisecondsOf(await mesh.call('TIME')))
    throw new TransferError('another import is running, or crashed less than 15 s ago')
  const count = sum((await sizesOfMesh(mesh)).values())
  if (count > 0 && !mayHaveKeys)
    throw new TransferError(
      `the mesh has ${pluralize(count, 'key')}: empty it with FLUSHALL. With --force, the keys of a file replace those of the same name`,
    )
}

/** Runs `work` while expiry is suspended in the mesh. `stopping` is aborted when the work finishes or has to stop. */
async function whileSuspended(
  mesh: Server,
  stopping: AbortController,
  work: () => Promise<string>,
): Promise<string> {
  const { end, signalled } = interruption()
  const begun = Promise.withResolvers<void>()
  const suspension = suspendExpiry(mesh, stopping.signal, begun.resolve)
  const working = begun.promise.then(work)
  try {
    return (await Promise.race([working, suspension, signalled])) as string
  } catch (error) {
    if (error instanceof TransferError) error.message = `${error.message.replace(/\.$/, '')}. ${INCOMPLETE}`
    throw error
  } finally {
    end()
    stopping.abort()
    // Give a live import time to unpause its source.
    await Promise.allSettled([
      suspension,
      Promise.race([working, sleep(SETTLE_MS, undefined, { ref: false })]),
    ])
  }
}

async function runLiveImport(
  address: Address,
  options: LiveOptions,
  progress: ProgressDisplay,
  signal: AbortSignal,
): Promise<string> {
  const aborted = new Promise<string>((resolve) => signal.addEventListener('abort', () => resolve('')))
  for (let attempt = 1; ; attempt++) {
    const target = new Target(Server.ofMesh(address))
    const live = new LiveImport(target, options, progress)
    try {
      if (attempt > 1) await target.mesh.call('FLUSHALL')
      return withSkipped(await Promise.race([live.run(), aborted]), target)
    } catch (error) {
      if (error instanceof ReplicationRefused) options = { ...options, scans: true }
      else if (!(error instanceof RestartRequired) || attempt === ATTEMPTS_MAX) throw error
      const next = options.scans ? 'reads it with SCAN, and the cutover will take longer' : 'restarts'
      progress.log(`Because ${error.message}, the import ${next}.`)
    } finally {
      progress.stop()
      target.mesh.close()
      await live.close()
    }
    await sleep(SETTLE_MS, undefined, { signal })
  }
}

function withSkipped(result: string, { skipped }: Target): string {
  return skipped.names.size === 0 ? result : `${result}\nSkipped: ${skipped}.`
}

/** Resolves on Enter or SIGUSR2. EOF on stdin does not count, because a service runs without input. */
function waitForCutover(): Promise<void> {
  const lines = createInterface({ input: process.stdin })
  return new Promise<void>((resolve) => {
    lines.once('line', () => resolve())
    process.once('SIGUSR2', () => resolve())
  }).finally(() => lines.close())
}
