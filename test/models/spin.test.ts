/*
 * Checks that a case passes only for the right reason, and above all that an unfinished search never counts as a proof.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { filesBelow, readText } from '../support/repository.ts'
import { CASES, definitionsOf, holds, mutant, reaches } from './cases.ts'
import { checkCase, skipWithoutSpin } from './run-cases.ts'
import { MODELS_DIRECTORY } from './spin.ts'

const COUNTER = 'fixtures/counter'

test('a complete search holds, and counts its states', skipWithoutSpin, () => {
  assert.equal(checkCase(holds(COUNTER, 'LAST=9')), 100)
})

test('a search that reaches the memory limit fails the test', skipWithoutSpin, () => {
  assert.throws(
    () => checkCase(holds(COUNTER, 'LAST=5000'), { memoryMiB: 100 }),
    /"unfinished": the memory limit/,
  )
})

test('a search that reaches the depth limit fails the test', skipWithoutSpin, () => {
  assert.throws(() => checkCase(holds(COUNTER, 'LAST=9'), { depth: 10 }), /"unfinished": the depth limit/)
})

test('a search that reaches the time limit fails the test', skipWithoutSpin, () => {
  // The whole search would take 10^12 iterations.
  const slowCase = mutant(COUNTER, 'LAST=1000', 'SLOW', '')
  assert.throws(() => checkCase(slowCase, { cpuSeconds: 1 }), /"unfinished": the verifier ended with SIG/)
})

test('a broken invariant fails the test with its counterexample', skipWithoutSpin, () => {
  assert.throws(
    () => checkCase(holds(COUNTER, 'LAST=9 BROKEN')),
    /"fails": first is 1\nfirst is 2\nfirst is 3\n.*counter\.pml:\d+, Error: assertion violated\nTo repeat/,
  )
})

test('a mutant passes only by breaking an invariant', skipWithoutSpin, () => {
  checkCase(mutant(COUNTER, 'LAST=9', 'BROKEN', ''))
  assert.throws(() => checkCase(mutant(COUNTER, 'LAST=2', 'BROKEN', '')), /got "holds"/)
  assert.throws(
    () => checkCase(mutant(COUNTER, 'LAST=9', 'OUT_OF_BOUNDS', '')),
    /"unfinished": the parameters/,
  )
  assert.throws(() => checkCase(mutant(COUNTER, 'LAST=9', 'MISSPELLED', '')), /Spin rejects/)
})

test('a broken invariant does not count as a goal', skipWithoutSpin, () => {
  checkCase(reaches(COUNTER, 'LAST=9', 'REACH_THREE', ''))
  assert.throws(() => checkCase(reaches(COUNTER, 'LAST=9', 'BROKEN', '')), /got "fails"/)
})

test('every job of the table has its test file', () => {
  for (const job of Object.keys(CASES))
    assert.ok(readText(`${MODELS_DIRECTORY}/${job}.test.ts`).includes(`testCasesOf('${job}')`), job)
})

/** The preprocessor ignores a definition that the model never uses, so a misspelled option would check less. */
test('the cases use every option and mutant of their model, and no other names', () => {
  const cases = Object.values(CASES).flat()
  for (const model of new Set(cases.map((each) => each.model))) {
    const files = [`${MODELS_DIRECTORY}/${model}.pml`, ...filesBelow(`${MODELS_DIRECTORY}/${model}`)]
    const code = files
      .map(readText)
      .join('\n')
      .replace(/\/\*.*?\*\//gs, '')
    const definitions = cases.filter((each) => each.model === model).flatMap(definitionsOf)
    const used = new Set(definitions.map((definition) => definition.split('=')[0]!))
    const identifiers = new Set(code.match(/\w+/g))
    const switches = code.match(/(?<=#ifn?def |defined\()\w+/g) ?? []

    const unknown = [...used].filter((name) => !identifiers.has(name))
    const unused = switches.filter((name) => !used.has(name))
    assert.deepEqual({ model, unknown, unused }, { model, unknown: [], unused: [] })
  }
})
