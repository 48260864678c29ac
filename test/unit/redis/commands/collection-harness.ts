/*
 * Test harness that runs hash and set commands on an isolated keyspace, without a server, and returns raw replies and
 * events. Every effect is immediately applied to a second keyspace, so tests can check that the replica matches. Arity
 * and flags are not checked.
 */
import assert from 'node:assert/strict'
import { Args } from '../../../../resp/index.ts'
import { Call } from '../../../../src/redis/commands/call.ts'
import type { Command } from '../../../../src/redis/commands/command.ts'
import { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { hashCommands } from '../../../../src/redis/commands/hashes/hashes.ts'
import { setCommands } from '../../../../src/redis/commands/sets/sets.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import type { NodeState } from '../../../../src/redis/session/node-state.ts'
import { ByteReader, ByteWriter } from '../../../../src/store/byte-writer.ts'
import { EFFECT_PUT, EFFECT_REMOVE, EFFECT_RUN } from '../../../../src/store/effects/effect-header.ts'
import { EffectLog } from '../../../../src/store/effects/effect-log.ts'
import { readEntry, valueTypeOf, writeEntry } from '../../../../src/store/entry-codec.ts'
import { hashSecret } from '../../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../../src/store/keyspace.ts'
import { Prng } from '../../../support/prng.ts'
import { settledBytesOf } from '../../../support/used-bytes.ts'

const rows = new Map<string, Command>([...hashCommands, ...setCommands].map((row) => [row.name, row]))

/** A keyspace with its own call context. */
class ScratchStore {
  readonly space: Keyspace
  readonly effects: EffectLog
  readonly events: string[] = []
  readonly session = createInternalSession()
  readonly call: Call

  constructor(seed: number) {
    this.space = new Keyspace(hashSecret(() => seed))
    this.effects = new EffectLog(this.space)
    const random = new Prng(seed)
    const node = {
      ports: { random32: () => random.bits() },
      notifyFlags: -1,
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
    const row = new CommandSpec(rows.get('hset')!, undefined, { next: 0 })
    const table = rows as unknown as Call['table']
    this.call = new Call(node as unknown as NodeState, this.space, this.effects, this.session, row, table)
  }

  run(args: Args): string {
    const { call, space, effects } = this
    const row = rows.get(args.text(0).toLowerCase())!
    call.spec = new CommandSpec(row, undefined, { next: 0 })
    call.args = args
    const before = space.changes
    row.run!(call)
    if (row.effect === 'self' && effects.isOn && space.changes !== before) {
      assert.equal(space.changes, before + 1, 'a self row makes exactly one change')
      effects.self(call.database, args)
    }
    const reply = call.reply.detach().toString('latin1')
    call.reply.reset(true)
    return reply
  }

  refOf(key: string): number {
    const bytes = Buffer.from(key, 'latin1')
    return this.space.peek(0, bytes, 0, bytes.length)
  }
}

export class CollectionHarness {
  readonly #main = new ScratchStore(12345)
  readonly #replica = new ScratchStore(678)
  readonly #usedBefore = this.#main.space.usedBytes()

  constructor() {
    this.#main.effects.isOn = true
  }

  get space(): Keyspace {
    return this.#main.space
  }

  /** Runs one request; returns the raw reply. */
  run(...parts: (string | Buffer | number)[]): string {
    const reply = this.#main.run(Args.from(...parts))
    this.#replicate()
    return reply
  }

  useProtocol(protocol: 2 | 3): void {
    this.#main.call.reply.protocol = protocol
  }

  takeEvents(): string[] {
    return this.#main.events.splice(0)
  }

  encoding(key: string): string {
    const ref = this.#main.refOf(key)
    return ref === 0 ? 'none' : valueTypeOf(this.space, ref).encoding(this.space, ref)
  }

  has(key: string): boolean {
    return this.#main.refOf(key) !== 0
  }

  /** Fails unless the replica has the same value for the key. */
  assertReplicated(key: string): void {
    assert.deepEqual(contentOf(this.#replica, key), contentOf(this.#main, key), `replica of ${key}`)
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

/** All properties of the entry, in an order that does not depend on the keyspace. */
function contentOf(scratch: ScratchStore, key: string): string[] {
  const ref = scratch.refOf(key)
  if (ref === 0) return []
  const out = new ByteWriter()
  writeEntry(scratch.space, ref, out)
  const input = new ByteReader(out.copy(), 0, out.length)
  const content = [`type ${input.u8()} expiry ${input.f64()}`]
  // The encoding of a value depends on the limits of each node; the number of elements does not.
  input.u8()
  content.push(`count ${input.u32()}`)
  const isHash = content[0]!.startsWith('type 4')
  while (!input.isAtEnd) {
    input.sized()
    let text = input.bytes.toString('latin1', input.start, input.stop)
    if (isHash) {
      input.sized()
      text += `=${input.bytes.toString('latin1', input.start, input.stop)}`
    }
    content.push(text)
  }
  return content.sort()
}
