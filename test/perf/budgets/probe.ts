/*
 * Preloaded into a node with --import. Puts the node on a manual clock, and counts its work.
 *
 * What the probe allocates counts as the node's, so the frequent commands avoid streams and promises.
 */
import fs from 'node:fs'
import { type HeapProfiler, type Profiler, Session } from 'node:inspector'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { installManualClock } from './manual-clock.ts'
import { COMMANDS, SOCKET_VARIABLE, type Tally } from './probe-protocol.ts'

const ROOT_URL = new URL('../../../', import.meta.url).href
const PRODUCT_FILE = /^(?:src|resp|gossip)\//
/** The owners of allocations that have no caller in the product. */
const RUNTIME = 'Node.js'
const PROBE = 'the probe'
const SAMPLING = {
  samplingInterval: 64,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
}

const { writeSync } = fs
const session = new Session()
let socketWrites = 0
let collections: GCProfiler | undefined
let usedBytes = 0

/** A session in the same thread replies synchronously. */
function inspect<Result>(method: string, parameters: object = {}): Result {
  let reply: unknown
  session.post(method, parameters, (error, result) => {
    if (error) throw error
    reply = result
  })
  return reply as Result
}

/** Nodes write to a socket's descriptor if they can, and otherwise to its stream. Without a disk, they write to no files. */
function countSocketWrites(): void {
  const { write } = net.Socket.prototype
  Object.assign(fs, {
    writeSync(descriptor: number, bytes: Buffer, start: number, length: number) {
      socketWrites++
      return writeSync(descriptor, bytes, start, length)
    },
  })
  syncBuiltinESMExports()
  net.Socket.prototype.write = function (this: net.Socket, ...args: Parameters<typeof write>) {
    socketWrites++
    return write.apply(this, args)
  } as typeof write
}

/** V8's own `total_allocated_bytes` is off by hundreds of kilobytes. */
function takeAllocatedBytes(): number {
  let bytes = getHeapStatistics().used_heap_size - usedBytes
  for (const { afterGC, beforeGC } of collections?.stop().statistics ?? [])
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  collections = new GCProfiler()
  collections.start()
  usedBytes = getHeapStatistics().used_heap_size
  return bytes
}

function takeCalls(): Tally {
  const calls: Tally = {}
  const { result } = inspect<Profiler.TakePreciseCoverageReturnType>('Profiler.takePreciseCoverage')
  for (const { functions, url } of result) {
    const file = url.replace(ROOT_URL, '')
    if (!PRODUCT_FILE.test(file)) continue
    for (const { functionName, ranges } of functions) {
      const { count, startOffset } = ranges[0]!
      if (count > 0) calls[`${file} ${functionName}@${startOffset}`] = count
    }
  }
  return calls
}

/** What a built-in or a module of Node.js allocates is listed under its closest caller in the product. The probe's own work is left out. */
function takeAllocations(): Tally {
  const bytes: Tally = {}
  const visit = (node: HeapProfiler.SamplingHeapProfileNode, caller: string): void => {
    const { functionName, lineNumber, url } = node.callFrame
    const file = url.replace(ROOT_URL, '')
    const isProduct = PRODUCT_FILE.test(file)
    const isProbeWork = url === import.meta.url && caller === RUNTIME
    const owner = isProduct ? `${file}:${lineNumber + 1} ${functionName}` : isProbeWork ? PROBE : caller
    const site = isProduct ? owner : `${owner} > ${functionName}`
    if (owner !== PROBE && node.selfSize > 0) bytes[site] = (bytes[site] ?? 0) + node.selfSize
    for (const child of node.children) visit(child, owner)
  }
  visit(inspect<HeapProfiler.StopSamplingReturnType>('HeapProfiler.stopSampling').profile.head, RUNTIME)
  return bytes
}

function execute(code: number): unknown {
  switch (code) {
    case COMMANDS.takeAllocatedBytes:
      return takeAllocatedBytes()
    case COMMANDS.startCountingCalls:
      inspect('Profiler.enable')
      return inspect('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
    case COMMANDS.takeCalls:
      return takeCalls()
    case COMMANDS.startSamplingAllocations:
      return inspect('HeapProfiler.startSampling', SAMPLING)
    case COMMANDS.takeAllocations:
      return takeAllocations()
    default:
      throw new Error(`the probe has no command ${code}`)
  }
}

function serve(): void {
  const advanceClock = installManualClock()
  const command = new Float64Array(2)
  const reply = (value: unknown): void => {
    const line = `${JSON.stringify(value)}\n`
    if (typeof value === 'number') writeSync(descriptor, line)
    else socket.write(line)
  }
  const replyWithWrites = (): void => reply(socketWrites)
  // A flush may wait for one more iteration of the event loop.
  const afterNextIteration = (): void => void setImmediate(replyWithWrites)
  const onCommand = (): boolean => {
    if (command[0] === COMMANDS.advance) {
      advanceClock(command[1]!)
      setImmediate(afterNextIteration)
    } else reply(execute(command[0]!))
    return true
  }
  const onread = { buffer: new Uint8Array(command.buffer), callback: onCommand }
  const socket = net.connect({ path: process.env[SOCKET_VARIABLE]!, onread })
  const descriptor = (socket as unknown as { _handle: { fd: number } })._handle.fd
  socket.on('close', () => process.exit(1))
  reply(process.argv[process.argv.indexOf('--id') + 1])
}

if (isMainThread) {
  session.connect()
  countSocketWrites()
  serve()
}
