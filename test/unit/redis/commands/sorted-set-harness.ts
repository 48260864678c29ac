/*
 * Test harness that runs sorted set, set and string commands on an isolated keyspace, without a server, and returns raw
 * replies and events. Every effect is immediately applied to a second keyspace, so tests can check that the replica
 * matches.
 */
import assert from 'node:assert/strict'
import { Args } from '../../../../resp/index.ts'
import { Call, NOTIFY_GENERIC, NOTIFY_SORTED_SET } from '../../../../src/redis/commands/call.ts'
import type { Command } from '../../../../src/redis/commands/command.ts'
import { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import type { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { hashCommands } from '../../../../src/redis/commands/hashes/hashes.ts'
import { setCommands } from '../../../../src/redis/commands/sets/sets.ts'
import { sortedSetCommands } from '../../../../src/redis/commands/sorted-sets/sorted-sets.ts'
import { stringCommands } from '../../../../src/redis/commands/strings/strings.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import type { NodeState } from '../../../../src/redis/session/node-state.ts'
import { ByteReader } from '../../../../src/store/byte-writer.ts'
import { EFFECT_PUT, EFFECT_REMOVE, EFFECT_RUN } from '../../../../src/store/effects/effect-header.ts'
import { EffectLog } from '../../../../src/store/effects/effect-log.ts'
import { readEntry, valueTypeOf } from '../../../../src/store/entry-codec.ts'
import { hashSecret } from '../../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../../src/store/keyspace.ts'
import { countMembers } from '../../../../src/store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../../src/store/sorted-sets/sorted-set-walk.ts'
import { Prng } from '../../../support/prng.ts'
import { settledBytesOf } from '../../../support/used-bytes.ts'

const rows = new Map<string, Command>(
  [...sortedSetCommands, ...setCommands, ...stringCommands, ...hashCommands].map((row) => [row.name, row]),
)
const BLOCKED = '(blocked)'

/** A keyspace with its own call context. */
class ScratchStore {
  readonly space: Keyspace
  readonly effects: EffectLog
  readonly events: string[] = []
  readonly call: Call

  constructor(seed: number) {
    this.space = new Keyspace(hashSecret(() => seed))
    this.effects = new EffectLog(this.space)
    const random = new Prng(seed)
    const node = {
      config: { number: () => 2 ** 29 },
      ports: { random32: () => random.bits() },
      waiters: { park: () => true },
      notifyFlags: NOTIFY_GENERIC | NOTIFY_SORTED_SET,
      notifyKeyspace: (
        _class: number,
        event: string,
        _database: number,
        key: Buffer,
        start: number,
        end: number,
      ) => {
        this.events.push(`${event} ${key.toString('latin1', start, end)}`)
      },
    }
    const row = new CommandSpec(rows.get('zadd')!, undefined, { next: 0 })
    const table = { find: () => undefined } as unknown as CommandTable
    this.call = new Call(
      node as unknown as NodeState,
      this.space,
      this.effects,
      createInternalSession(),
      row,
      table,
    )
  }

  run(args: Args): Buffer {
    const { call, space, effects } = this
    const row = rows.get(args.text(0).toLowerCase())
    if (row === undefined) throw new Error(`no row for ${args.text(0)}`)
    call.spec = new CommandSpec(row, undefined, { next: 0 })
    call.args = args
    call.isBlocked = false
    const before = space.changes
    const isEnough = row.arity < 0 ? args.count >= -row.arity : args.count === row.arity
    if (isEnough) row.run!(call)
    else call.reply.error(`ERR wrong number of arguments for '${row.name}' command`)
    if (row.effect === 'self' && effects.isOn && space.changes !== before) {
      assert.equal(space.changes, before + 1, 'a self row makes exactly one change')
      effects.self(call.database, args)
    }
    if (call.isBlocked) return Buffer.from(BLOCKED)
    const reply = Buffer.from(call.reply.detach())
    call.reply.reset(true)
    return reply
  }

  refOf(key: string): number {
    const bytes = Buffer.from(key, 'latin1')
    return this.space.peek(0, bytes, 0, bytes.length)
  }

  /** The members and scores of the sorted set in order; empty if the key is missing. */
  contentOf(key: string): (string | number)[] {
    const ref = this.refOf(key)
    if (ref === 0) return []
    const walk = new SortedSetWalk()
    walk.open(this.space, ref, 0, countMembers(this.space, ref), false)
    const content: (string | number)[] = []
    while (walk.next()) content.push(walk.buffer.toString('latin1', walk.start, walk.end), walk.score)
    return content
  }
}

export class SortedSetHarness {
  readonly #main = new ScratchStore(12345)
  readonly #replica = new ScratchStore(678)
  readonly #usedBefore = this.#main.space.usedBytes()

  constructor() {
    this.#main.effects.isOn = true
  }

  get space(): Keyspace {
    return this.#main.space
  }

  useProtocol(protocol: 2 | 3): void {
    this.#main.call.reply.protocol = protocol
  }

  /** Runs one request; returns the raw reply. Its effects are applied to the replica before this returns. */
  run(...parts: (string | Buffer | number)[]): Buffer {
    const reply = this.#main.run(Args.from(...parts))
    this.#replicate()
    return reply
  }

  /** Like `run`, but takes a space-separated request (no quoting) and returns the reply on one line. */
  line(request: string): string {
    return this.run(...request.split(' '))
      .toString('latin1')
      .trimEnd()
      .replaceAll('\r\n', ' ')
  }

  takeEvents(): string[] {
    return this.#main.events.splice(0)
  }

  encoding(key: string): string {
    const ref = this.#main.refOf(key)
    return ref === 0 ? 'none' : valueTypeOf(this.space, ref).encoding(this.space, ref)
  }

  /** Fails unless the replica has the same sorted set with the same version. */
  assertReplicated(key: string): void {
    const ref = this.#main.refOf(key)
    const copy = this.#replica.refOf(key)
    assert.deepEqual(this.#replica.contentOf(key), this.#main.contentOf(key), `replica of ${key}`)
    const versions = [ref, copy].map((entry, i) =>
      entry === 0 ? 0 : [this.#main, this.#replica][i]!.space.entries.versionOf(entry),
    )
    assert.equal(versions[1], versions[0], `version of ${key}`)
  }

  assertNothingHeld(): void {
    assert.equal(settledBytesOf(this.space), this.#usedBefore)
    assert.equal(settledBytesOf(this.#replica.space), this.#usedBefore)
  }

  #replicate(): void {
    const out = this.#main.effects.out
    const input = new ByteReader(out.copy(), 0, out.length)
    while (!input.isAtEnd) this.#apply(input)
    assert.ok(!input.isBroken)
    out.clear()
  }

  #apply(input: ByteReader): void {
    const { space } = this.#replica
    const verb = input.u8()
    const database = input.u8()
    const count = input.u32()
    const base = input.f64()
    input.u32()
    space.forcedVersion = input.f64()
    space.forcedTerm = input.u32()
    const args: Buffer[] = []
    for (let i = 0; i < count; i++) {
      input.sized()
      args.push(Buffer.from(input.bytes.subarray(input.start, input.stop)))
    }
    const key = args[verb === EFFECT_RUN ? 1 : 0]!
    const ref = space.peek(database, key, 0, key.length)
    if (verb !== EFFECT_PUT)
      assert.equal(ref === 0 ? 0 : space.entries.versionOf(ref), base, 'builds on what is there')
    if (verb === EFFECT_RUN) this.#replica.run(Args.from(...args))
    else if (ref !== 0) space.remove(ref)
    if (verb === EFFECT_PUT) {
      space.changed(
        readEntry(space, database, key, 0, key.length, new ByteReader(args[1]!, 0, args[1]!.length)),
      )
    } else assert.ok(verb === EFFECT_RUN || verb === EFFECT_REMOVE)
  }
}
