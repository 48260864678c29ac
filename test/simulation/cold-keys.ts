/*
 * A workload that writes each key once and may later update or delete it. Hot keys would hide data loss, because the
 * next write repairs it. An audit reads all keys of one hash tag in a single command.
 */
import { SENT_BYTES_MAX } from '../../src/store/effects/effect-log.ts'
import type { Reply } from '../support/reply.ts'
import { type Draw, pick } from './bank-accounts.ts'
import { transactionOf } from './data-client.ts'
import type { DataMesh } from './data-mesh.ts'
import { lineOf, type Operation } from './history.ts'
import type { Request, Workload } from './workload.ts'

export type Kind = 'set' | 'change' | 'delete' | 'transaction' | 'count' | 'rename' | 'audit'

const AT_RISK_MS = 1000
const CHANGED = 'changed'
const TAGS = ['{a}', '{b}', '{c}', '{d}', '{e}', '{f}']
/** The pair of keys between which each large value is renamed. */
const LARGE = Array.from({ length: 6 }, (_, at) => [`here${at}`, `there${at * at}`])

interface Life {
  readonly key: string
  readonly kind: Kind
  readonly write: Request
  /** A conditional update that takes effect only if the key exists. */
  change?: Request
  removal?: Request
}

export class ColdKeys implements Workload {
  readonly directives: Workload['directives']
  readonly clients: Workload['clients']
  readonly firstRequests: Request[]
  readonly purgesTombstones = true
  readonly #kinds: Kind[] = ['set', 'set', 'count', 'delete', 'audit']
  readonly #lives = new Map(TAGS.map((tag) => [tag, [] as Life[]]))
  readonly #isEverysec: boolean
  /** Keys not yet updated, newest last. The writes of the newest may still be in flight. */
  readonly #unchanged: Life[] = []
  #mesh: DataMesh | undefined

  constructor(more: readonly Kind[], isEverysec: boolean, clientCount: number) {
    this.#isEverysec = isEverysec
    this.directives = { appendfsync: isEverysec ? 'everysec' : 'always' }
    this.clients = Array.from({ length: clientCount }, () => ({ readLevel: 'quorum', next: this.next }))
    for (const kind of more) this.#kinds.push(kind, kind, kind, kind)
    this.firstRequests = [
      ...TAGS.map((tag) => this.#create(tag, 'set')),
      ...this.#large.map(([name]) => ['SET', name!, 'v'.repeat(SENT_BYTES_MAX)]),
    ]
  }

  get #large(): string[][] {
    return this.#kinds.includes('rename') ? LARGE : []
  }

  get lastRequests(): Request[] {
    const audits = TAGS.map((tag) => this.#audit(tag))
    return [['SET', 'last', 'v'], ...audits, ...this.#large.map((names) => ['EXISTS', ...names])]
  }

  watch(mesh: DataMesh): void {
    this.#mesh = mesh
  }

  readonly read = (draw: Draw): Request => this.#audit(pick(TAGS, draw))

  readonly next = (draw: Draw): Request => {
    const [kind, tag] = [pick(this.#kinds, draw), pick(TAGS, draw)]
    if (kind === 'audit') return this.#audit(tag)
    if (kind === 'rename') {
      const names = pick(LARGE, draw)
      return transactionOf([`RENAME ${(draw() < 0.5 ? names : names.toReversed()).join(' ')}`])
    }
    if (kind === 'change') {
      const latest = this.#unchanged.pop()
      if (latest === undefined) return this.#create(tag, 'set')
      latest.change = ['SET', latest.key, CHANGED, 'XX']
      return latest.change
    }
    if (kind !== 'delete') return this.#create(tag, kind)
    const life = this.#lives.get(tag)!.find((one) => one.kind === 'set' && !one.removal && draw() < 0.7)
    if (life === undefined) return this.#create(tag, 'set')
    life.removal = ['DEL', life.key]
    return life.removal
  }

  #create(tag: string, kind: Kind): Request {
    const lives = this.#lives.get(tag)!
    const key = tag + lives.length
    const writes: Partial<Record<Kind, Request>> = {
      set: ['SET', key, '1'],
      transaction: transactionOf([`SET ${key} 1`, `APPEND ${tag} ${key},`]),
      count: ['INCR', key],
    }
    lives.push({ key, kind, write: writes[kind]! })
    if (kind === 'set') this.#unchanged.push(lives.at(-1)!)
    return writes[kind]!
  }

  /** The tag itself is the key of a ledger, which lists the keys of all transactions. */
  #audit(tag: string): Request {
    return ['MGET', tag, ...this.#lives.get(tag)!.map(({ key }) => key)]
  }

  judge(history: readonly Operation[]): ReturnType<Workload['judge']> {
    const sent = new Map<Request | undefined, Operation>(history.map((one) => [one.words, one]))
    const flushes = history.filter(({ words }) => words[0] === 'FLUSHALL')
    const violations: string[] = []
    for (const one of history) {
      const { client, outcome, reply, words } = one
      if (outcome !== 'done') {
        if (client.startsWith('reader')) violations.push(`not done though all is calm: ${lineOf(one)}`)
      } else if (words[0] === 'MGET') violations.push(...this.#violationsIn(one, sent, flushes))
      else if (words[0] === 'EXISTS' && reply!.value !== '1')
        violations.push(`a renamed value is lost or doubled: ${lineOf(one)}`)
    }
    if (!history.at(-1)?.client.startsWith('reader')) violations.push('the last audit has not run')
    return { violations: violations.slice(0, 3), undecided: [] }
  }

  *#violationsIn(audit: Operation, sent: Map<Request | undefined, Operation>, flushes: Operation[]) {
    const values = new Map((audit.reply!.value as Reply[]).map((reply, at) => [audit.words[at + 1]!, reply]))
    const ledger = String(values.get(audit.key)!.value).split(',')
    const counts = (one?: Operation): one is Operation =>
      one !== undefined && one.returnedMs < audit.invokedMs && this.#isPromised(one)
    const mayCount = (one?: Operation): boolean =>
      one !== undefined && one.outcome !== 'failed' && one.invokedMs < audit.returnedMs
    for (const life of this.#lives.get(audit.key)!.filter(({ key }) => values.has(key))) {
      const [write, removal] = [sent.get(life.write)!, sent.get(life.removal)]
      const [{ value }, change] = [values.get(life.key)!, sent.get(life.change)]
      const found = value === CHANGED ? 1 : Number(value)
      const listed = ledger.filter((key) => key === life.key).length
      const mayBeGone =
        mayCount(removal) || flushes.some((one) => mayCount(one) && one.returnedMs > write.invokedMs)
      const isGone =
        (counts(removal) && removal.reply!.value === '1') ||
        flushes.some((one) => counts(one) && one.invokedMs > write.returnedMs)
      const checks = {
        'a confirmed write is lost': found === 0 && counts(write) && !mayBeGone,
        'a removed key is back': found > 0 && isGone,
        'a refused write was made': found > 0 && write.outcome === 'failed',
        'a confirmed change is lost': value === '1' && counts(change) && change.reply!.type !== 'nil',
        'a change was made though its reply denies that':
          value === CHANGED && (!mayCount(change) || change!.reply?.type === 'nil'),
        'a write was made twice': found > 1 || listed > 1,
        'half of a transaction is there': life.kind === 'transaction' && found !== listed,
      }
      for (const [text, isBroken] of Object.entries(checks))
        if (isBroken)
          yield `${life.key}: ${text}, read at ${audit.returnedMs.toFixed(1)} @${audit.node}: ${lineOf(write)}`
    }
  }

  /** Whether the write must be durable. With `everysec`, writes in the last second before a power loss may be lost. */
  #isPromised({ invokedMs, outcome, returnedMs }: Operation): boolean {
    const isNear = (lossMs: number): boolean => lossMs >= invokedMs && lossMs - returnedMs <= AT_RISK_MS
    return outcome === 'done' && !(this.#isEverysec && this.#mesh!.powerLossesMs.some(isNear))
  }
}
