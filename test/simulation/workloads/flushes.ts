/*
 * Checks FLUSHALL on a healthy mesh by flushing repeatedly while clients write through all nodes.
 *
 *   form mesh -> run writers and one flusher -> any errors or slow replies? -> replies consistent with flushes?
 *
 * Each key is written once and read soon afterward. Only a flush can remove the key in between, and a flush in between
 * must remove it. A shared counter detects increments that survive a flush.
 */
import { LAN_PROFILE } from '../../support/simulated-network.ts'
import { formatOperation, type Operation } from '../checkers/history.ts'
import { DataClient } from '../harness/data-client.ts'
import { DataMesh } from '../harness/data-mesh.ts'
import { drawPlacement } from '../harness/run-configuration.ts'

const SIZE = 3
const WRITERS = 12
const LIMIT_MS = 60_000
const FLUSHES = 20
const PAUSE_MS_MAX = 60
/** A key is read at most this many iterations after it was written. */
const READ_LAG_MAX = 8
/**
 * Network hops per request: client to coordinator to primary to replicas and back, plus waiting for a replication round
 * that is already in flight.
 */
const HOPS_MAX = 10
/** Hops for which a flush holds requests: the drain, its replication round, and the exchange of versions. */
const HOLD_HOPS = 6
/** A request may be held by the node that receives it, and again by the primary. */
const HOLDS_MAX = 2
/** Time for in-flight peer messages to drain after all clients have their replies. */
const QUIET_MS = 1000

type Command = readonly string[]

/** Returns the violations. `offsetMs` is the clock skew applied to one node. */
export function runFlushes(seed: number, offsetMs: number): readonly string[] {
  const mesh = new DataMesh({
    seed,
    size: SIZE,
    replicationFactor: SIZE,
    areDatagramsBlocked: false,
    directivesOf: () => ({ placement: drawPlacement(seed) }),
  })
  const { addresses, wires, world } = mesh
  const history: Operation[] = []
  const violations: string[] = []
  const until = (what: string, condition: () => boolean): void => {
    if (!world.runUntil(condition, LIMIT_MS, 1)) violations.push(`not within ${LIMIT_MS / 1000} s: ${what}`)
  }
  const addClient = (
    name: string,
    node: number,
    thinkMsMax: number,
    next: (iteration: number) => Command,
  ) => {
    let iteration = 0
    return new DataClient(world, wires, history, {
      ...{ name, readLevel: 'quorum', thinkMsMin: 0, thinkMsMax, pipeline: 1 },
      addresses: [addresses[node % SIZE]!],
      next: () => next(iteration++),
    })
  }
  world.setSkew(addresses[0]!, { offsetMs })
  until('the mesh is calm', () => mesh.isStable)
  const writers = Array.from({ length: WRITERS }, (_, writer) =>
    addClient(`w${writer}`, writer, 1, (iteration) => {
      const number = Math.floor(iteration / 3)
      const earlier = number - (number % READ_LAG_MAX)
      return [
        ['SET', `${writer}:${number}`, 'x'],
        ['GET', `${writer}:${earlier}`],
        ['INCR', 'counter'],
      ][iteration % 3]!
    }),
  )
  const flusher: DataClient = addClient('flusher', seed, PAUSE_MS_MAX, (iteration) => {
    if (iteration + 1 >= FLUSHES) flusher.isStopped = true
    return ['FLUSHALL', 'SYNC']
  })
  until('all flushes are done', () => flusher.isDone)
  world.runFor(PAUSE_MS_MAX)
  for (const writer of writers) writer.isStopped = true
  until('all writers are answered', () => writers.every(({ isDone }) => isDone))
  world.runFor(QUIET_MS)
  const differing = mesh.slotsThatDiffer()
  if (differing.length > 0) violations.push(`the owners of ${differing.length} slots do not hold the same`)
  const errors = [...mesh.faults, ...[flusher, ...writers].flatMap((client) => client.errors)]
  return [...violations, ...errors.map(String), ...checkFlushes(history)]
}

/** Returns the violations found in the history. */
export function checkFlushes(history: readonly Operation[]): readonly string[] {
  const flushes = history.filter(({ args }) => args[0] === 'FLUSHALL')
  const flushedBetween = (afterMs: number, beforeMs: number): Operation | undefined =>
    flushes.find(({ invokedMs, returnedMs }) => invokedMs > afterMs && returnedMs < beforeMs)
  const violations: string[] = []
  const written = new Map<string, Operation>()
  const increments: Operation[] = []
  for (const operation of history) {
    const { invokedMs, key, outcome, reply, returnedMs, args } = operation
    const violate = (what: string): void => void violations.push(`${what}: ${formatOperation(operation)}`)
    const concurrent = flushes.filter(
      (flush) => flush !== operation && flush.invokedMs < returnedMs && flush.returnedMs > invokedMs,
    )
    const hopsMax = HOPS_MAX + HOLD_HOPS * Math.min(concurrent.length, HOLDS_MAX)
    if (outcome !== 'done') violate('no good answer')
    else if (returnedMs - invokedMs > hopsMax * LAN_PROFILE.latencyMsMax) violate('late')
    if (args[0] === 'SET') written.set(key, operation)
    if (args[0] === 'INCR') increments.push(operation)
    if (args[0] !== 'GET' || outcome !== 'done') continue
    const set = written.get(key)!
    const mayBeGone = flushes.some(
      (flush) => flush.returnedMs > set.invokedMs && flush.invokedMs < returnedMs,
    )
    const exists = reply!.type !== 'nil'
    if (!exists && !mayBeGone) violate('lost')
    if (exists && flushedBetween(set.returnedMs, invokedMs)) violate('older than a flush')
  }
  for (const operation of increments) {
    // The sum must exclude increments acknowledged before a flush that completed before this operation began.
    const since = increments.filter((other) => !flushedBetween(other.returnedMs, operation.invokedMs))
    if (Number(operation.reply?.value) > since.length)
      violations.push(`too much: ${formatOperation(operation)}`)
  }
  return violations
}
