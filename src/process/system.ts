/**
 * System [Adapter]: implements NodePorts with the real clocks, randomness, timers, process and files.
 */
import { randomBytes, randomInt } from 'node:crypto'
import {
  closeSync,
  fchmodSync,
  fsyncSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { totalmem } from 'node:os'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { measureMemory } from 'node:vm'
import { monotonicMs } from '../../gossip/index.ts'
import { collectGarbage } from '../lua/runtime/v8.ts'
import { TimerGroup } from '../scheduling/timers.ts'
import type { NodePorts, ProcessFigures } from '../session/node-state.ts'
import { luaPorts } from './lua.ts'
import { OpenTelemetryTracer } from './opentelemetry.ts'

/**
 * How much the V8 heap may grow over its live objects before a full collection. By default V8 lets it grow up to fourfold,
 * and returns hardly any of that memory. Data lie outside the heap, so few objects in it are alive.
 */
const HEAP_GROWTH_PERCENT = 50
/**
 * Keeps the space for young objects at its first size. By default V8 doubles it up to 32 MB as soon as there is work, and the
 * process grows by about one and a half times that. A request leaves hardly any garbage, so nothing gets faster by it.
 */
const YOUNG_GROWTH_FACTOR = 1

/** Applies to the whole process. */
export function boundGarbage(): void {
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`)
  const keepYoungSpace = (): void => setFlagsFromString(`--semi-space-growth-factor=${YOUNG_GROWTH_FACTOR}`)
  keepYoungSpace()
  // V8 sets the factor back to 2 when it makes the heap of a thread, and no event says when. The thread for long scripts starts
  // just when requests pile up, so the factor is set in each turn until the thread runs.
  process.on('worker', (worker) => {
    const timer = setInterval(keepYoungSpace, 1).unref()
    const end = (): void => {
      clearInterval(timer)
      keepYoungSpace()
    }
    worker.once('online', end).once('exit', end)
  })
}

/**
 * V8 drops the bytecode of functions that have not run for a few collections. In a node those are the functions for a change
 * of owners, which all nodes run at once while requests wait: for 1 s if they are compiled again, else for half of that.
 */
export function keepCode(): void {
  setFlagsFromString('--no-flush-bytecode')
}

export function systemPorts(
  stop: (reason: string) => void,
  timers = new TimerGroup(),
  lua = luaPorts(timers),
): NodePorts {
  return {
    wallMs: () => Date.now(),
    monotonicUs: () => monotonicMs() * 1000,
    random32: makeRandom(),
    secret32: () => randomInt(2 ** 32),
    every(intervalMs, run) {
      const again = (): void => {
        run()
        expect()
      }
      const expect = (): void => {
        timers.cancel(timer)
        timer = timers.after(intervalMs(), again)
      }
      let timer = timers.after(intervalMs(), again)
      return expect
    },
    readProcess,
    readFile: (path) => readFileSync(path, 'latin1'),
    writeFile: replaceFile,
    sleepMs(ms) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    },
    collectGarbage: requestCollection,
    stop,
    lua,
    openTracer: (log) => new OpenTelemetryTracer(log),
  }
}

/**
 * Replaces a file atomically: it is the old or the new one, never half of each, even after a power failure. The new file
 * keeps the permissions of the old one. It is first written under a random name, so that no other file is overwritten.
 */
function replaceFile(path: string, text: string): void {
  const { mode } = statSync(path)
  const fresh = `${path}.${randomBytes(8).toString('hex')}`
  const file = openSync(fresh, 'wx', 0o600)
  try {
    writeFileSync(file, text, 'latin1')
    fchmodSync(file, mode & 0o777)
    fsyncSync(file)
    renameSync(fresh, path)
  } catch (error) {
    rmSync(fresh, { force: true })
    throw error
  } finally {
    closeSync(file)
  }
}

/** Those who wait for the next collection, each with the free bytes that it allows. */
const waiting = new Map<() => void, number>()
let isCollecting = false

/** One collection runs at a time. All who ask meanwhile share the next one. */
function requestCollection(freeBytesMax: number, done: () => void): void {
  waiting.set(done, freeBytesMax)
  if (!isCollecting) void collectForWaiting()
}

async function collectForWaiting(): Promise<void> {
  isCollecting = true
  while (waiting.size > 0) {
    const served = [...waiting]
    waiting.clear()
    await collectAndCompact(served.reduce((least, [, bytes]) => Math.min(least, bytes), Infinity))
    for (const [done] of served) done()
  }
  isCollecting = false
}

/**
 * By default V8 keeps pages with few live objects, and their free space is lost to the system. Beyond `freeBytesMax` a compaction
 * empties them: some tens of milliseconds.
 */
async function collectAndCompact(freeBytesMax: number): Promise<void> {
  await collectIncrementally()
  if (freeOldBytes() > freeBytesMax) {
    setFlagsFromString('--compact-on-every-full-gc')
    await collectIncrementally()
    setFlagsFromString('--no-compact-on-every-full-gc')
  }
  // V8 releases memory outside the heap in parallel. Even a small collection waits for that, and then the figures are right.
  collectGarbage({ type: 'minor' })
}

/**
 * A collection in one step, as `gc()` makes it, drops the shape of each class that has no object at this moment. With the shapes
 * goes the optimised code of about a hundred busy functions, and to compile them again makes the process grow. An incremental
 * collection keeps the shapes. Node.js starts one only to measure memory.
 */
function collectIncrementally(): Promise<unknown> {
  const { emitWarning } = process
  // Node.js would print that the function is experimental, which says nothing to an operator.
  process.emitWarning = () => {}
  const measurement = measureMemory({ execution: 'eager' })
  process.emitWarning = emitWarning
  return measurement
}

/** Space that V8 holds for old objects but does not use. Half of the space for young objects is empty by design: not counted. */
function freeOldBytes(): number {
  let bytes = 0
  for (const space of getHeapSpaceStatistics()) {
    if (!space.space_name.startsWith('new_')) bytes += space.space_size - space.space_used_size
  }
  return bytes
}

/** 40 hex characters. */
export function freshId(): string {
  return randomBytes(20).toString('hex')
}

/** A value for mesh-secret: only letters and digits, so that it can stand in any file and any shell. */
export function freshSecret(): string {
  return randomBytes(32).toString('hex')
}

/** xorshift128, seeded by the system: fast, good enough for sampling and SPOP, not for secrets. */
function makeRandom(): () => number {
  let x = randomInt(1, 2 ** 31)
  let y = randomInt(1, 2 ** 31)
  let z = randomInt(1, 2 ** 31)
  let w = randomInt(1, 2 ** 31)
  return () => {
    const t = x ^ (x << 11)
    x = y
    y = z
    z = w
    w = (w ^ (w >>> 19) ^ t ^ (t >>> 8)) | 0
    return w
  }
}

function readProcess(): ProcessFigures {
  // V8 subtracts freed external memory from its figures only when a buffer is allocated, which an idle process never does.
  void new ArrayBuffer(1)
  const memory = process.memoryUsage()
  const cpu = process.cpuUsage()
  return {
    pid: process.pid,
    residentBytes: memory.rss,
    heapUsedBytes: memory.heapUsed,
    heapTotalBytes: memory.heapTotal,
    externalBytes: memory.external,
    cpuUserSeconds: cpu.user / 1e6,
    cpuSystemSeconds: cpu.system / 1e6,
    totalSystemBytes: totalmem(),
    platform: process.platform,
    architecture: process.arch,
    nodeVersion: process.version,
    executable: process.execPath,
  }
}
