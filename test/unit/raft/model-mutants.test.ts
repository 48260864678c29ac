/*
 * Keeps the models and the code from drifting apart: a rule that a model needs must also have a mutant of the code, under
 * the same name, and so a scenario test that fails without it.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { CASES, type Case } from '../../models/cases.ts'
import { MUTANTS } from './mutants.ts'

/** The mutants of the models that have no counterpart in the code, each with the reason. */
const ONLY_IN_MODELS: Record<string, string> = {
  NO_DIRTY_PARTS: 'Not built yet: a sync sends each value as one image, and not in parts.',
  KEEP_REPLACED: 'Not built yet: a sync sends each value as one image, and not in parts.',
  CONFLICT_PER_SLOT: 'No check to remove: a conflict is one with a member, and not about a slot.',
  FORCE_IGNORES_EPOCH:
    'No check to remove: the table deletes a retired shard, so nothing is left that could vote.',
}

const inModels = Object.values<readonly Case[]>(CASES)
  .flat()
  .flatMap((modelCase) => (modelCase.expected === 'fails' ? modelCase.variant : []))
const inCode = MUTANTS.map(({ name }) => name)

test('exactly the listed mutants of the models have no mutant of the code', () => {
  const unmatched = inModels.filter((name) => !inCode.includes(name))
  assert.deepEqual(new Set(unmatched), new Set(Object.keys(ONLY_IN_MODELS)))
})

test('a mutant of the code has a name in capitals only if a model has it too', () => {
  const unmatched = inCode.filter((name) => name === name.toUpperCase() && !inModels.includes(name))
  assert.deepEqual(unmatched, [])
})
