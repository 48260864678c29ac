import assert from 'node:assert/strict'
import test from 'node:test'
import { type Decision, decide, type Incoming, supersedes } from '../../../src/store/effects/replay-rule.ts'
import { Prng } from '../../support/prng.ts'

const VERSIONS = [1, 2, 3, 4]
const TERMS = [7, 8]

test('the higher term wins, and within one term the higher version; no write wins against itself', () => {
  assert.ok(supersedes(1, 9, 2, 1))
  assert.ok(!supersedes(2, 1, 1, 9))
  assert.ok(supersedes(2, 7, 1, 7))
  assert.ok(!supersedes(2, 1, 2, 1))
  assert.ok(supersedes(1, 0, 0, 0))
})

test('of any two writes exactly one wins, and the order is transitive', () => {
  const writes = VERSIONS.flatMap((version) => TERMS.map((term) => [version, term] as const))
  for (const [av, ao] of writes) {
    for (const [bv, bo] of writes) {
      const isSame = av === bv && ao === bo
      assert.equal(Number(supersedes(av, ao, bv, bo)) + Number(supersedes(bv, bo, av, ao)), isSame ? 0 : 1)
      for (const [cv, co] of writes)
        if (supersedes(av, ao, bv, bo) && supersedes(bv, bo, cv, co)) assert.ok(supersedes(av, ao, cv, co))
    }
  }
})

type Stamp = readonly [version: number, term: number]

const ABSENT: Stamp = [0, 0]

function decisionsFor(base: Stamp, effect: Stamp, local: Stamp): string {
  const kinds: Incoming[] = ['put', 'remove', 'run', 'expire']
  return kinds.map((kind) => decide(kind, ...base, ...effect, ...local)).join(' ')
}

test('no effect changes a key that has a newer version or a higher term', () => {
  assert.equal(decisionsFor([4, 7], [5, 7], [6, 7]), 'ahead ahead ahead ahead')
  assert.equal(decisionsFor([4, 7], [5, 7], [4, 8]), 'ahead ahead ahead ahead')
})

test('an effect is not applied twice, but a removal with the version of the entry is its expiration', () => {
  assert.equal(decisionsFor([4, 7], [5, 7], [5, 7]), 'done apply done done')
})

test('a newer effect that modifies a value needs exactly its base, in version and term', () => {
  assert.equal(decisionsFor([4, 7], [5, 8], [4, 7]), 'apply apply apply apply')
  for (const local of [[3, 7], [4, 6], [4, 8], [9, 7], ABSENT] as const)
    assert.equal(decisionsFor([4, 7], [5, 8], local), 'apply apply gap gap', `${local}`)
})

test('a command that has created its key is replayed only if the key is absent', () => {
  assert.equal(decisionsFor(ABSENT, [5, 7], ABSENT), 'apply apply apply gap')
  assert.equal(decisionsFor(ABSENT, [5, 7], [3, 7]), 'apply apply gap gap')
})

interface State {
  readonly stamp: Stamp
  readonly value: string
}

interface Effect {
  readonly kind: Incoming
  readonly base: Stamp
  readonly stamp: Stamp
}

const MISSING: State = { stamp: ABSENT, value: '' }

function apply({ kind, stamp }: Effect, { value }: State): State {
  return kind === 'remove' ? MISSING : { stamp, value: `${kind === 'put' ? '' : value} ${kind}${stamp[0]}` }
}

test("replaying a key's effects on a copy from any later moment yields the primary's value", () => {
  const random = new Prng(5)
  const met = new Set<Decision>()
  for (let round = 0; round < 500; round++) {
    const states = [MISSING]
    const effects: Effect[] = []
    for (let version = 1, term = 1; version <= 8; version++, term += random.below(2)) {
      const state = states.at(-1)!
      const kind = random.pick<Incoming>(
        state === MISSING ? ['put', 'run'] : ['put', 'remove', 'run', 'expire'],
      )
      effects.push({ kind, base: state.stamp, stamp: [version, term] })
      states.push(apply(effects.at(-1)!, state))
    }
    const start = random.below(effects.length)
    let copy = random.pick(states.slice(start))
    for (const effect of effects.slice(start)) {
      const decision = decide(effect.kind, ...effect.base, ...effect.stamp, ...copy.stamp)
      if (decision === 'apply') copy = apply(effect, copy)
      met.add(decision)
    }
    assert.deepEqual(copy, states.at(-1))
  }
  assert.equal(met.size, 4)
})
