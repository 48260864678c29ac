/*
 * A workload that writes each key once and may later update or delete it. Hot keys would hide data loss, because the
 * next write repairs it. An audit reads all keys of one hash tag in a single command.
 */
import { TAKE_THRESHOLD_BYTES } from '../../../src/store/effects/effect-log.ts'
import type { Reply } from '../../support/reply.ts'
import { formatOperation, type Operation } from '../checkers/history.ts'
import { transactionOf } from '../harness/data-client.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import { pick, type RandomFn } from './bank-accounts.ts'
import type { Request, Workload } from './workload.ts'

export type Kind = 'set' | 'change' | 'delete' | 'transaction' | 'count' | 'rename' | 'audit'

const AT_RISK_MS = 1000
const CHANGED = 'changed'
const TAGS = ['{a}', '{b}', '{c}', '{d}', '{e}', '{f}']
/** The pair of keys between which each large value is renamed. */
const LARGE = Array.from({ length: 6 }, (_, at) => [`here${at}`, `there${at * at}`])

interface KeyLifecycle {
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
  readonly #kinds: Kind[] = ['set', 'set', 'count', 'delete', 'audit']
  readonly #lifecycles = new Map(TAGS.map((tag) => [tag, [] as KeyLifecycle[]]))
  readonly #isEverysec: boolean
  /** Keys not yet updated, newest last. The writes of the newest may still be in flight. */
  readonly #unchanged: KeyLifecycle[] = []
  #mesh: DataMesh | undefined

  constructor(extraKinds: readonly Kind[], isEverysec: boolean, clientCount: number) {
    this.#isEverysec = isEverysec
    this.directives = { appendfsync: isEverysec ? 'everysec' : 'always' }
    this.clients = Array.from({ length: clientCount }, () => ({ readLevel: 'quorum', next: this.next }))
    for (const kind of extraKinds) this.#kinds.push(kind, kind, kind, kind)
    this.firstRequests = [
      ...TAGS.map((tag) => this.#create(tag, 'set')),
      ...this.#large.map(([name]) => ['SET', name!, 'v'.repeat(TAKE_THRESHOLD_BYTES)]),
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

  readonly read = (random: RandomFn): Request => this.#audit(pick(TAGS, random))

  readonly next = (random: RandomFn): Request => {
    const [kind, tag] = [pick(this.#kinds, random), pick(TAGS, random)]
    if (kind === 'audit') return this.#audit(tag)
    if (kind === 'rename') {
      const names = pick(LARGE, random)
      return transactionOf([`RENAME ${(random() < 0.5 ? names : names.toReversed()).join(' ')}`])
    }
    if (kind === 'change') {
      const latest = this.#unchanged.pop()
      if (latest === undefined) return this.#create(tag, 'set')
      latest.change = ['SET', latest.key, CHANGED, 'XX']
      return latest.change
    }
    if (kind !== 'delete') return this.#create(tag, kind)
    const lifecycle = this.#lifecycles
      .get(tag)!
      .find((entry) => entry.kind === 'set' && !entry.removal && random() < 0.7)
    if (lifecycle === undefined) return this.#create(tag, 'set')
    lifecycle.removal = ['DEL', lifecycle.key]
    return lifecycle.removal
  }

  #create(tag: string, kind: Kind): Request {
    const lifecycles = this.#lifecycles.get(tag)!
    const key = tag + lifecycles.length
    const writes: Partial<Record<Kind, Request>> = {
      set: ['SET', key, '1'],
      transaction: transactionOf([`SET ${key} 1`, `APPEND ${tag} ${key},`]),
      count: ['INCR', key],
    }
    lifecycles.push({ key, kind, write: writes[kind]! })
    if (kind === 'set') this.#unchanged.push(lifecycles.at(-1)!)
    return writes[kind]!
  }

  /** The tag itself is the key of a ledger, which lists the keys of all transactions. */
  #audit(tag: string): Request {
    return ['MGET', tag, ...this.#lifecycles.get(tag)!.map(({ key }) => key)]
  }

  check(history: readonly Operation[]): ReturnType<Workload['check']> {
    const sent = new Map<Request | undefined, Operation>(history.map((entry) => [entry.args, entry]))
    const flushes = history.filter(({ args }) => args[0] === 'FLUSHALL')
    const violations: string[] = []
    for (const entry of history) {
      const { client, outcome, reply, args } = entry
      if (outcome !== 'done') {
        if (client.startsWith('reader'))
          violations.push(`not done though all is calm: ${formatOperation(entry)}`)
      } else if (args[0] === 'MGET') violations.push(...this.#violationsIn(entry, sent, flushes))
      else if (args[0] === 'EXISTS' && reply!.value !== '1')
        violations.push(`a renamed value is lost or doubled: ${formatOperation(entry)}`)
    }
    if (!history.at(-1)?.client.startsWith('reader')) violations.push('the last audit has not run')
    return { violations: violations.slice(0, 3), undecided: [] }
  }

  *#violationsIn(audit: Operation, sent: Map<Request | undefined, Operation>, flushes: Operation[]) {
    const values = new Map((audit.reply!.value as Reply[]).map((reply, at) => [audit.args[at + 1]!, reply]))
    const ledger = String(values.get(audit.key)!.value).split(',')
    const mustBeVisible = (entry?: Operation): entry is Operation =>
      entry !== undefined && entry.returnedMs < audit.invokedMs && this.#mustBeDurable(entry)
    const mayBeVisible = (entry?: Operation): boolean =>
      entry !== undefined && entry.outcome !== 'failed' && entry.invokedMs < audit.returnedMs
    for (const lifecycle of this.#lifecycles.get(audit.key)!.filter(({ key }) => values.has(key))) {
      const [write, removal] = [sent.get(lifecycle.write)!, sent.get(lifecycle.removal)]
      const [{ value }, change] = [values.get(lifecycle.key)!, sent.get(lifecycle.change)]
      const found = value === CHANGED ? 1 : Number(value)
      const listed = ledger.filter((key) => key === lifecycle.key).length
      const mayBeGone =
        mayBeVisible(removal) ||
        flushes.some((entry) => mayBeVisible(entry) && entry.returnedMs > write.invokedMs)
      const isGone =
        (mustBeVisible(removal) && removal.reply!.value === '1') ||
        flushes.some((entry) => mustBeVisible(entry) && entry.invokedMs > write.returnedMs)
      const checks = {
        'a confirmed write is lost': found === 0 && mustBeVisible(write) && !mayBeGone,
        'a removed key is back': found > 0 && isGone,
        'a refused write was made': found > 0 && write.outcome === 'failed',
        'a confirmed change is lost': value === '1' && mustBeVisible(change) && change.reply!.type !== 'nil',
        'a change was made though its reply denies that':
          value === CHANGED && (!mayBeVisible(change) || change!.reply?.type === 'nil'),
        'a write was made twice': found > 1 || listed > 1,
        'half of a transaction is there': lifecycle.kind === 'transaction' && found !== listed,
      }
      for (const [text, isBroken] of Object.entries(checks))
        if (isBroken)
          yield `${lifecycle.key}: ${text}, read at ${audit.returnedMs.toFixed(1)} @${audit.node}: ${formatOperation(write)}`
    }
  }

  /** Whether the write must be durable. With `everysec`, writes in the last second before a power loss may be lost. */
  #mustBeDurable({ invokedMs, outcome, returnedMs }: Operation): boolean {
    const isNear = (lossMs: number): boolean => lossMs >= invokedMs && lossMs - returnedMs <= AT_RISK_MS
    return outcome === 'done' && !(this.#isEverysec && this.#mesh!.powerLossesMs.some(isNear))
  }
}
