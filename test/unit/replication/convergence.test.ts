import assert from 'node:assert/strict'
import test from 'node:test'
import { supersedes } from '../../../src/store/conflict-rule.ts'
import { Prng, seedOf, seedOfRun } from '../../support/prng.ts'
import { dump } from '../commands/effect-pair.ts'
import { type Owner, ReplicaHarness } from './replica-harness.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'l', 's']
const STEPS = 250
const RUNS = 12

/** Every kind of change to a key; `k`, `K` and `v` are drawn at random. */
const REQUESTS = [
  ...['SET k v', 'SET k v', 'SET k v PX 40', 'SET k v EX 100', 'GETDEL k', 'DEL k', 'DEL k', 'DEL k K'],
  ...['INCR k', 'APPEND k v', 'SETRANGE k 3 v', 'SETBIT k 7 1', 'GETEX k PX 30', 'MSET k v K v'],
  ...['RPUSH k v w x', 'LPOP k', 'LPOP k 9', 'LREM k 0 v', 'LMOVE k K LEFT RIGHT', 'LTRIM k 5 6'],
  ...['SADD k v w 1', 'SREM k v w', 'SPOP k', 'SPOP k 9', 'SMOVE k K v', 'SINTERSTORE k K'],
  ...['HSET k v w', 'HDEL k v', 'HINCRBY k n 1', 'ZADD k 1 v 2 w', 'ZREM k v', 'ZPOPMIN k 5'],
  ...['PEXPIRE k 25', 'EXPIRE k 100', 'EXPIRE k -1', 'PERSIST k', 'RENAME k K', 'COPY k K REPLACE'],
  ...['SORT k ALPHA STORE K'],
]
/** Writes whose effects do not depend on earlier ones. Used when two owners can write in the same millisecond. */
const COMPLETE = [
  'SET k v',
  'SET k v EX 100',
  'DEL k',
  'DEL k K',
  'MSET k v K v',
  'RENAME k K',
  'COPY k K REPLACE',
]

interface Sent {
  to: Owner
  sender: Owner
  number: number
  bytes: Buffer
}

interface Latest {
  version: number
  term: number
  isEntry: boolean
}

/**
 * One run: writes at any owner; effects arrive in any order, twice or not at all; then all owners pull newer entries.
 */
class Run {
  readonly harness: ReplicaHarness
  readonly random: Prng
  readonly latest = new Map<string, Latest>()
  readonly acknowledged: string[] = []
  #sent: Sent[] = []
  #number = 0

  constructor(count: number, seed: number) {
    this.harness = new ReplicaHarness(count, seed)
    this.random = new Prng(seed)
    // Effects are lost in this test, so another owner may have an older value of an expired key.
    for (const { tombstones } of this.harness.owners) tombstones.keepsExpired = true
  }

  write(request: string): void {
    const { random } = this
    const sender = random.pick(this.harness.owners)
    const line = request
      .replace(/\bk\b/, random.pick(KEYS))
      .replace(/\bK\b/, random.pick(KEYS))
      .replaceAll(/\bv\b/g, random.pick(['v', 'w', '5', 'long'.repeat(30)]))
    this.acknowledged.push(`${sender.id} ${line}`)
    const bytes = sender.effectsOf(line)
    this.note(sender)
    if (bytes.length === 0) return
    this.#number++
    for (const to of this.harness.owners) {
      if (to === sender || random.chance(0.15)) continue
      this.#sent.push({ to, sender, number: this.#number, bytes })
      if (random.chance(0.1)) this.#sent.push({ to, sender, number: this.#number, bytes })
    }
  }

  /** Records the latest write to each key, which all owners must eventually have. */
  note(owner: Owner): void {
    for (const key of KEYS) {
      const { presence: here, version, term } = owner.lookup(key)
      const before = this.latest.get(key) ?? { version: 0, term: 0, isEntry: false }
      const isSameAndOver = version === before.version && term === before.term && here === 'tombstone'
      if (supersedes(version, term, before.version, before.term) || isSameAndOver)
        this.latest.set(key, { version, term, isEntry: here === 'entry' })
    }
  }

  /** Delivers some of the effects in flight; some pulls are answered, fail, or find that their owner is gone. */
  deliver(isAll: boolean): void {
    const { random } = this
    while (this.#sent.length > 0 && (isAll || random.chance(0.7))) {
      const at = random.chance(0.6) ? 0 : random.below(this.#sent.length)
      const [{ to, sender, number, bytes }] = this.#sent.splice(at, 1) as [Sent]
      to.applyEffects({ sender: sender.id, number, previous: number - 1, bytes })
    }
    for (const owner of this.harness.owners) {
      while (owner.requests.length > 0 && (isAll || random.chance(0.5))) {
        const { owner: id, key } = owner.requests[0]!
        const other = this.harness.owners.find((candidate) => candidate.id === id)!
        owner.onPulled(random.chance(0.2) ? null : other.entryOf(key.toString('latin1')))
      }
    }
  }

  /** Heals the owners after each has run its expiry cycle. */
  heal(): void {
    for (const owner of this.harness.owners) owner.expireAll()
    for (let left = 1; left > 0; ) {
      left = 0
      for (const to of this.harness.owners)
        for (const from of this.harness.owners) if (to !== from) left += to.pullNewerFrom(from)
    }
  }

  check(): void {
    const { owners } = this.harness
    const why = this.acknowledged.slice(-40).join('\n')
    for (const owner of owners) owner.expireAll()
    for (const owner of owners) {
      assert.deepEqual(dump(owner.space), dump(owners[0]!.space), why)
      assert.deepEqual(owner.space.digest.sums, owners[0]!.space.digest.sums, why)
      assert.deepEqual([owner.replica.pulls.size, owner.replica.pulls.waitCount], [0, 0])
      for (const [key, latest] of this.latest) {
        const { presence: here, version, term } = owner.lookup(key)
        assert.deepEqual([version, term], [latest.version, latest.term], `${key} ${owner.id}\n${why}`)
        if (!latest.isEntry) assert.notEqual(here, 'entry', `${key} came back\n${why}`)
      }
    }
  }
}

for (const count of [2, 3]) {
  test(`${count} owners converge by pulling newer entries despite lost, duplicated and delayed messages`, () => {
    const seed = seedOfRun()
    for (let round = 0; round < RUNS; round++) {
      const run = new Run(count, seedOf(seed, round))
      try {
        for (let step = 0; step < STEPS; step++) {
          run.harness.nowMs += 1 + run.random.below(3)
          run.write(run.random.pick(REQUESTS))
          run.deliver(false)
        }
        run.deliver(true)
        run.heal()
        run.check()
      } catch (error) {
        throw new Error(`SEED=${seed} round ${round}: ${String(error)}`)
      }
    }
  })

  test(`${count} owners converge despite clock skew, backward clock jumps and duplicate versions`, () => {
    const seed = seedOfRun()
    for (let round = 0; round < RUNS; round++) {
      const run = new Run(count, seedOf(seed, round))
      const { random, harness } = run
      try {
        for (let step = 0; step < STEPS; step++) {
          harness.nowMs += random.below(2)
          if (random.chance(0.05)) random.pick(harness.owners).skewMs = random.between(-30_000, 30_000)
          run.write(random.pick(COMPLETE))
          run.deliver(false)
        }
        run.deliver(true)
        for (const owner of harness.owners) owner.skewMs = 0
        run.heal()
        run.check()
        for (const { replica } of harness.owners) assert.equal(replica.counters.refused.skewed, 0)
      } catch (error) {
        throw new Error(`SEED=${seed} round ${round}: ${String(error)}`)
      }
    }
  })
}
