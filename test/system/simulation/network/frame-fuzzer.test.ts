/*
 * Frame fuzzer: full nodes under load receive peer frames with mutated fields and bytes. Such a peer can corrupt data,
 * so histories are not checked. But no node may throw: one bad frame reaches all replicas and must not crash them
 * (src/runtime/assertion.ts).
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import { HeaderCodec, headerLengthBytes } from '../../../../src/transport/frame.ts'
import { Link } from '../../../../src/transport/link.ts'
import { FAST_PACING, RandomFaults } from '../../../simulation/faults/random-faults.ts'
import { DataClient } from '../../../simulation/harness/data-client.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { drawPlacement } from '../../../simulation/harness/run-configuration.ts'
import { Bank } from '../../../simulation/workloads/bank.ts'
import { SingleKeys } from '../../../simulation/workloads/workload.ts'
import { headerIn } from '../../../support/frame-header.ts'
import { Prng } from '../../../support/prng.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'

const FUZZ_MS = 10_000
const CHANGED_SHARE = 0.1
/** A changed frame can be malformed, or leave copies with different values. The nodes are right to report that. */
const EXPECTED_FAULTS = /^the scrub at |messages were malformed$|entries did not fit the copy$/
const NUMBERS = [0, 1, 2, 15, 16, 255, 16_383, 16_384, 65_535, 2 ** 20, 2 ** 30, 2 ** 31, 2 ** 32 - 1]
const DOUBLES = [Number.NaN, Number.POSITIVE_INFINITY, -1, 0.5, 2 ** 53]

/** In addition to the usual workloads, covers every value type and every path by which a request reaches other nodes. */
const COMMANDS = [
  ...['HSET h f 1', 'HDEL h f', 'ZADD z 1 m', 'ZPOPMIN z', 'XADD x * f v', 'XTRIM x MAXLEN 2', 'APPEND a 1'],
  ...['PEXPIRE h 500', 'RENAME a b', 'LMOVE l1 q LEFT LEFT', 'BLPOP q 0.2', 'SUNIONSTORE u s1 s2', 'KEYS *'],
  ...['MGET r1 r2 a b', 'MSET r1 1 a 2', 'PUBLISH c m', 'SPUBLISH c m', 'SCAN 0', 'SWAPDB 1 2', 'DBSIZE'],
].map((command) => command.split(' '))

const codec = new HeaderCodec()

function changedBody(body: Buffer, random: Prng): Buffer {
  if (body.length < 8) return random.bytes(random.below(24))
  const at = random.below(body.length - 7)
  const changes = [
    () => body.subarray(0, at),
    () => Buffer.concat([body, body.subarray(random.chance(0.5) ? 0 : at)]),
    () => body.fill(body[at]! ^ (1 << random.below(8)), at, at + 1),
    () => body.fill(random.below(256), at, at + 1),
    () => void body.writeUInt32LE(random.pick(NUMBERS), at),
    () => void body.writeDoubleLE(random.pick(DOUBLES), at),
  ]
  return random.pick(changes)() ?? body
}

/** Keeps the verb and correlation ID, so that the frame passes link-level validation. */
function mutateFrame(frame: Buffer, random: Prng): Buffer {
  const bodyAt = headerLengthBytes + frame.readUInt16BE(0)
  const [verb, correlation, ...fields] = headerIn(frame, headerLengthBytes, bodyAt)!
  let body: Buffer = Buffer.from(frame.subarray(bodyAt))
  const at = random.below(fields.length + 3)
  const field = fields[at]
  if (typeof field === 'boolean') fields[at] = !field
  else if (typeof field === 'number') fields[at] = random.chance(0.5) ? field + 1 : random.pick(NUMBERS)
  else body = changedBody(body, random)
  const header = codec.encode(verb as number, correlation as number, fields)
  return Buffer.concat([Buffer.from([header.length >> 8, header.length & 255]), header, body])
}

function fuzz(seed: number): void {
  const random = new Prng(seed)
  const placement = drawPlacement(seed)
  const bank = new Bank({ isSinglePrimary: placement !== 'sharded', hasSmallFrames: false })
  const shape = { seed, size: 3 + (seed % 2), replicationFactor: 3, areDatagramsBlocked: false }
  const mesh = new DataMesh({ ...shape, directivesOf: () => ({ ...bank.directives, placement }) })
  const { addresses, wires, world } = mesh
  assert.ok(world.runUntil(() => mesh.isStable, 60_000, 250))
  const first = [...bank.firstRequests]
  const other = { readLevel: 'all', next: () => first.shift() ?? random.pick(COMMANDS) } as const
  for (const [number, profile] of [other, other, ...bank.clients, ...new SingleKeys().clients].entries())
    new DataClient(world, wires, [], {
      name: `c${number}`,
      addresses,
      thinkMsMin: 5,
      thinkMsMax: 100,
      ...profile,
    })
  new RandomFaults(mesh, ['kill', 'alone', 'join', 'leave'], FAST_PACING)
  let changedCount = 0
  const { onFrame } = Link.prototype
  Link.prototype.onFrame = function (this: Link, bytes, start, end) {
    if (!this.isUp || !random.chance(CHANGED_SHARE)) return onFrame.call(this, bytes, start, end)
    changedCount++
    const frame = mutateFrame(bytes.subarray(start, end), random)
    return onFrame.call(this, frame, 0, frame.length)
  }
  try {
    world.runFor(FUZZ_MS)
  } finally {
    Link.prototype.onFrame = onFrame
  }
  assert.ifError(mesh.reportedFaults.find((fault) => !EXPECTED_FAULTS.test(String(fault))))
  assert.ok(changedCount > 20, `only ${changedCount} frames were changed`)
}

seeded('no peer frame makes a node throw', firstSeeds(sized(3, 200)), fuzz)
