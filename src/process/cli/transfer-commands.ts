/**
 * Implements `hypercache import` and `hypercache export` as ordinary clients of the mesh. Because an import uses normal
 * writes, no node has to own all slots, any node may fail during it, and the keys are replicated as usual.
 * Also implements `hypercache check` for a backup.
 */

import { lstatSync, statSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { toLatin1 } from '../../config/tokens.ts'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { printable } from '../../runtime/log/terminal.ts'
import { type BackupLocation, nameOfLocation, openBackup } from '../transfer/backup-location.ts'
import { exportBackup } from '../transfer/export.ts'
import { type CheckedFile, checkFile, describeConsistency, importFile } from '../transfer/files.ts'
import { millisecondsOf, sizesOfMesh, sum } from '../transfer/key-pages.ts'
import { LiveImport, type LiveOptions } from '../transfer/live-import.ts'
import { ProgressDisplay } from '../transfer/progress-display.ts'
import { ReplicationRefused, RestartRequired } from '../transfer/redis-replica.ts'
import { type Address, Server, TransferError } from '../transfer/server.ts'
import { SkippedKeys, suspendExpiry, Target } from '../transfer/target.ts'
import { credentialsOf, parseRedisUrl, respAddressOf } from './connection.ts'
import type { CommandContext } from './invocation.ts'
import { EXIT, Failure } from './node-api.ts'

const ATTEMPTS_MAX = 3
/** Time allowed for a closed connection's in-flight writes to finish. */
const SETTLE_MS = 1000
const INCOMPLETE = 'The mesh may hold a part of the data. Empty it with FLUSHALL before the next import.'

const HTTP_URL = /^https?:/i
const ANY_URL = /^\w+:\/\//
/** Such an operand is a mistyped URL rather than a file name, and errors must not print its signature. */
const URL_PART = /:\/\/|\?[\w-]+=/
const OBJECT_STORE_ADVICE = 'For an object store, pass a presigned https:// URL, or - with a pipe'
const COMMANDS = { check: runCheck, export: runExport, import: runImport }

/** Returns the exit code. */
export async function runTransfer(name: keyof typeof COMMANDS, context: CommandContext): Promise<number> {
  const { operand, terminal } = context
  const progress = new ProgressDisplay(terminal.err)
  try {
    const summary = await COMMANDS[name](context, progress)
    const output = name === 'export' && operand === '-' ? terminal.err : terminal.out
    output.write(`${printable(summary)}\n`)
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

/** Whether the operand of `hypercache check` is a backup, and not a data directory. */
export function isBackup(operand: string): boolean {
  if (operand === '-' || HTTP_URL.test(operand) || URL_PART.test(operand)) return true
  return statSync(operand, { throwIfNoEntry: false })?.isDirectory() === false
}

/** No error quotes a URL, which may have a signature or a password. */
function locationOf(operand: string): BackupLocation {
  if (operand === '-') return { kind: 'pipe' }
  if (HTTP_URL.test(operand) && URL.canParse(operand)) return { kind: 'url', url: new URL(operand) }
  if (HTTP_URL.test(operand) || URL_PART.test(operand))
    throw new Failure(`the URL is not a valid http:// or https:// URL. ${OBJECT_STORE_ADVICE}`, EXIT.usage)
  return { kind: 'file', path: operand }
}

/** Parses the URL of a running Redis. Returns undefined if the operand is a backup. */
function addressOfSource({ config, operand, terminal }: CommandContext): Address | undefined {
  if (!ANY_URL.test(operand) || HTTP_URL.test(operand)) return undefined
  const url = parseRedisUrl(operand)
  if (url === undefined || url.database !== 0)
    throw new Failure(
      `specify the source as redis://HOST:PORT or redis://USER:PASSWORD@HOST:PORT; rediss:// uses TLS. All databases are imported. ${OBJECT_STORE_ADVICE}`,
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

/** On SIGINT or SIGTERM, the signal is aborted. `work` then fails, and can clean up. */
async function untilInterrupted<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
  const { end, signalled } = interruption()
  const stopping = new AbortController()
  signalled.catch((error) => stopping.abort(error))
  try {
    return await work(stopping.signal)
  } catch (error) {
    stopping.signal.throwIfAborted()
    throw error
  } finally {
    end()
  }
}

async function runExport(context: CommandContext, progress: ProgressDisplay): Promise<string> {
  const { flags, operand, terminal } = context
  const location = locationOf(operand)
  // The finished export is renamed into place, which would replace a device, pipe or symbolic link.
  if (location.kind === 'file' && lstatSync(operand, { throwIfNoEntry: false })?.isFile() === false)
    throw new Failure(`${operand} is not a regular file: to write to standard output, pass -`, EXIT.usage)
  if (location.kind === 'pipe' && terminal.out.isTTY)
    throw new Failure('standard output is a terminal: redirect it to a file or a pipe', EXIT.usage)
  const request = {
    address: addressOfMesh(context),
    isForValkey: flags.has('valkey'),
    isStale: flags.has('stale'),
  }
  return untilInterrupted((signal) => exportBackup(location, request, { progress, signal }))
}

/** Receives and validates a whole backup, and only then passes it to `use`. */
async function withCheckedBackup(
  location: BackupLocation,
  skipped: SkippedKeys,
  progress: ProgressDisplay,
  use: (checked: CheckedFile, file: FileHandle) => Promise<string> | string,
): Promise<string> {
  if (location.kind === 'pipe' && process.stdin.isTTY)
    throw new Failure('standard input is a terminal: redirect it from a file or a pipe', EXIT.usage)
  const file = await untilInterrupted((signal) => openBackup(location, { progress, signal }))
  try {
    return await use(await untilInterrupted((signal) => checkFile(file, skipped, { progress, signal })), file)
  } finally {
    await file.close()
  }
}

async function runCheck({ flags, operand }: CommandContext, progress: ProgressDisplay): Promise<string> {
  if (flags.has('fix')) throw new Failure('--fix applies only to a data directory', EXIT.usage)
  const [location, skipped] = [locationOf(operand), new SkippedKeys()]
  return withCheckedBackup(location, skipped, progress, ({ consistency, keyCount }) => {
    const lines = [`${nameOfLocation(location)} is intact, and has ${pluralize(keyCount, 'key')}.`]
    const description = describeConsistency(consistency)
    if (description !== undefined) lines.push(`It ${description}`)
    if (skipped.names.size > 0) lines.push(`A mesh cannot hold ${skipped}.`)
    return lines.join('\n')
  })
}

async function runImport(context: CommandContext, progress: ProgressDisplay): Promise<string> {
  const { flags } = context
  const [address, source] = [addressOfMesh(context), addressOfSource(context)]
  if (source === undefined) return importBackup(context, address, progress)
  const control = Server.at(address)
  const stopping = new AbortController()
  try {
    // The source comes first, so that nobody is told to empty the mesh for data that cannot be read.
    await assertReachable(source)
    await assertCanImport(control, false)
    const options = {
      source,
      skips: flags.has('skip'),
      scans: flags.has('scan'),
      waitForCutover: flags.has('switch') ? undefined : waitForCutover,
    }
    return await whileSuspended(control, stopping, () =>
      runLiveImport(address, options, progress, stopping.signal),
    )
  } finally {
    control.close()
  }
}

async function importBackup(
  { flags, operand }: CommandContext,
  address: Address,
  progress: ProgressDisplay,
): Promise<string> {
  const [location, skips] = [locationOf(operand), flags.has('skip')]
  // A wrong address or password should not show only after a long download.
  if (location.kind !== 'file') await assertReachable(address)
  const [control, target] = [Server.at(address), new Target(Server.ofMesh(address))]
  try {
    // The backup comes first, so that nobody is told to empty the mesh for data that cannot be read.
    return await withCheckedBackup(location, target.skipped, progress, async (checked, file) => {
      const { consistency, keyCount } = checked
      if (consistency === 'stale')
        progress.log(`Warning: ${nameOfLocation(location)} ${describeConsistency(consistency)}`)
      target.skipped.assertAllowed(skips)
      await assertCanImport(control, flags.has('force'))
      return whileSuspended(control, new AbortController(), async () => {
        const result = await importFile(file, keyCount, target, progress)
        target.skipped.assertAllowed(skips)
        return withSkipped(result, target)
      })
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
