/*
 * Turns the cases of cases.ts into tests.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { CASES, type Case, definitionsOf, type JobName } from './cases.ts'
import { hasSpin, type Limits, search } from './spin.ts'

export const skipWithoutSpin = { skip: !hasSpin() && 'SKIPPED: Spin or gcc not found' }

/** Throws unless the search has the expected outcome. Returns the number of states that it has visited. */
export function checkCase(modelCase: Case, limits: Partial<Limits> = {}): number | undefined {
  const { expected, model } = modelCase
  const definitions = definitionsOf(modelCase)
  const { details, outcome, stateCount } = search({ model, definitions, expected, limits })
  const command = `node --import tsx test/models/check.ts ${model} ${definitions.join(' ')}`
  assert.ok(
    outcome === expected,
    `Expected "${expected}", but got "${outcome}": ${details}\nTo repeat: ${command}`,
  )
  return stateCount
}

function titleOf(modelCase: Case): string {
  const configuration = `${modelCase.model} ${definitionsOf(modelCase).join(' ')}`
  switch (modelCase.expected) {
    case 'holds':
      return `${configuration} holds`
    case 'fails':
      return `${configuration} fails without the rule that ${modelCase.rule}`
    case 'reached':
      return `${configuration} reaches a state in which ${modelCase.goal}`
  }
}

export function testCasesOf(job: JobName): void {
  for (const modelCase of CASES[job])
    test(titleOf(modelCase), skipWithoutSpin, (context) => {
      context.diagnostic(`${checkCase(modelCase)} states`)
    })
}
