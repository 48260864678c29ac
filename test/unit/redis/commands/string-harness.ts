/*
 * Test harness that runs string and bitmap commands on an isolated keyspace, without a server, and returns raw replies,
 * events and effects. Arity and flags are not checked.
 */
import { Args } from '../../../../resp/index.ts'
import { bitfieldCommands } from '../../../../src/redis/commands/bitmaps/bitfield.ts'
import { bitCommands } from '../../../../src/redis/commands/bitmaps/bits.ts'
import { Call } from '../../../../src/redis/commands/call.ts'
import { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import type { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { stringCommands } from '../../../../src/redis/commands/strings/strings.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import type { NodeState } from '../../../../src/redis/session/node-state.ts'
import { defaultRequestLimits } from '../../../../src/redis/session/request-limits.ts'
import type { EffectLog } from '../../../../src/store/effects/effect-log.ts'
import { hashSecret } from '../../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../../src/store/keyspace.ts'
import { stringValueType } from '../../../../src/store/strings/string.ts'

export class StringHarness {
  readonly space = new Keyspace(hashSecret(() => 12345))
  events: string[] = []
  effects: string[] = []
  readonly limits = defaultRequestLimits()
  nowMs = 1_700_000_000_000
  readonly #session = createInternalSession()
  readonly #rows = new Map<string, CommandSpec>()
  readonly #call: Call

  constructor() {
    const numbers = { next: 0 }
    for (const command of [...stringCommands, ...bitCommands, ...bitfieldCommands]) {
      this.#rows.set(command.name, new CommandSpec(command, undefined, numbers))
    }
    const node = {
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
    const log = {
      put: (ref: number) => this.effects.push(`put ${this.keyOf(ref)}`),
      expire: (ref: number) =>
        this.effects.push(`expire ${this.keyOf(ref)} ${this.space.entries.expiryOf(ref)}`),
      remove: (_database: number, key: Buffer, start: number, end: number) =>
        this.effects.push(`remove ${key.toString('latin1', start, end)}`),
    }
    const row = this.#rows.get('set')!
    // String commands look up no other command.
    const table = undefined as unknown as CommandTable
    this.#call = new Call(
      node as unknown as NodeState,
      this.space,
      log as unknown as EffectLog,
      this.#session,
      row,
      table,
      this.limits,
    )
  }

  /** Runs one request; returns the raw reply. */
  run(...parts: (string | Buffer | number)[]): string {
    const call = this.#call
    const args = Args.from(...parts)
    const row = this.#rows.get(args.text(0).toLowerCase())!
    call.spec = row
    call.args = args
    call.nowMs = this.nowMs
    this.space.nowMs = this.nowMs
    row.handler(call)
    const reply = call.reply.detach().toString('latin1')
    call.reply.reset(true)
    return reply
  }

  ref(key: string): number {
    const bytes = Buffer.from(key, 'latin1')
    return this.space.peek(0, bytes, 0, bytes.length)
  }

  encoding(key: string): string {
    return stringValueType.encoding(this.space, this.ref(key))
  }

  expiryMs(key: string): number {
    return this.space.entries.expiryOf(this.ref(key))
  }

  keyOf(ref: number): string {
    const entries = this.space.entries
    const start = entries.keyStart(ref)
    return entries.keyBuffer(ref).toString('latin1', start, start + entries.keyLength(ref))
  }

  removeAll(): void {
    this.space.clear(-1)
  }
}
