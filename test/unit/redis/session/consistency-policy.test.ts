/* Consistency levels by key: the syntax of the directive, and the levels that a request gets. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { Config, type PolicyRule, policyRules } from '../../../../src/config/index.ts'
import { stricter } from '../../../../src/redis/session/consistency-level.ts'
import { ConsistencyPolicy } from '../../../../src/redis/session/consistency-policy.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'

function rulesOf(text: string): PolicyRule[] {
  const config = new Config()
  assert.equal(config.set('consistency-policy', text), undefined, text)
  return policyRules(config.list('consistency-policy'))
}

function levelsOf(text: string, ...keys: string[]): string {
  const session = createInternalSession()
  const policy = new ConsistencyPolicy(rulesOf(text), 'one', 'quorum')
  policy.use(
    session,
    Args.from('MGET', ...keys),
    keys.map((_, i) => i + 1),
  )
  return `${session.readLevel} ${session.writeLevel}`
}

test("the first matching pattern wins, and the node's configuration supplies any levels it omits", () => {
  const text = 'user:1:* READ all, user:* WRITE all READ quorum, cache:* WRITE one'
  assert.equal(levelsOf(text, 'user:1:name'), 'all quorum')
  assert.equal(levelsOf(text, 'user:2:name'), 'quorum all')
  assert.equal(levelsOf(text, 'cache:x'), 'one one')
  assert.equal(levelsOf(text, 'other'), 'one quorum')
  assert.equal(levelsOf(text), 'one quorum')
  assert.equal(levelsOf('', 'user:1:name'), 'one quorum')
})

test('several keys use the strictest of their levels', () => {
  const text = 'a* READ all WRITE one, b* READ quorum WRITE all, c* WRITE one'
  assert.equal(levelsOf(text, 'a', 'b'), 'all all')
  assert.equal(levelsOf(text, 'a', 'c'), 'all one')
  assert.equal(levelsOf(text, 'c', 'x'), 'one quorum')
  assert.equal(stricter(null, 'one'), 'one')
  assert.equal(stricter('quorum', 'one'), 'quorum')
})

test('patterns and keys are bytes', () => {
  assert.equal(levelsOf('\xff[\x80-\x90] READ all', '\xff\x85'), 'all quorum')
})

test('levels set by the connection take precedence', () => {
  const session = createInternalSession()
  session.hasOwnLevels = true
  session.readLevel = 'quorum'
  new ConsistencyPolicy(rulesOf('* READ all'), 'one', 'quorum').use(session, Args.from('GET', 'k'), [1])
  assert.equal(session.readLevel, 'quorum')
})

test('the directive is returned in its canonical form, and survives CONFIG REWRITE', () => {
  const config = new Config()
  assert.equal(config.set('consistency-policy', ' a*  write ALL read one ,b READ Quorum'), undefined)
  const text = 'a* READ one WRITE all, b READ quorum'
  assert.deepEqual(config.get(['consistency-policy']), ['consistency-policy', text])
  const other = new Config()
  const line = config
    .rewrite('')
    .split('\n')
    .find((one) => one.startsWith('consistency-policy'))!
  assert.equal(line, `consistency-policy ${text}`)
  assert.equal(other.set('consistency-policy', line.slice('consistency-policy '.length)), undefined)
  assert.deepEqual(
    policyRules(other.list('consistency-policy')),
    policyRules(config.list('consistency-policy')),
  )
})

test('a policy with an invalid rule is refused completely', () => {
  const config = new Config()
  config.set('consistency-policy', 'a READ all')
  const wrong = ['a', 'a READ', 'a READ two', 'a READ all READ one', 'a READ all,', 'a KEEP all', ',']
  for (const text of [...wrong, Array.from({ length: 65 }, () => 'a READ all').join()])
    assert.match(config.set('consistency-policy', text) ?? '', /each rule must be|at most 64 rules/, text)
  assert.equal(config.list('consistency-policy').length, 1)
})
