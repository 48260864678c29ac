/** The type check is the real test here: it fails if one of the marked mistakes compiles. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFlag } from '../../../gossip/index.ts'
import { EMPTY_BODY } from '../../../src/transport/link-ports.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { areFieldsOf, tuple } from '../../../src/transport/verb-spec.ts'
import { verbs } from '../../../src/transport/verbs.ts'

test("fields that do not match a verb's definition are rejected at compile time and at run time", () => {
  new Verbs().bind('evict', (from, { correlation, fields }) => {
    // @ts-expect-error: the request has one field
    void fields[1]
    // @ts-expect-error: the reply is a number
    from.reply(correlation, [true])
    // @ts-expect-error: a plain number does not say which reply is expected
    from.reply(1, [0])
    from.send(verbs.monitorLines, [1])
    // @ts-expect-error: a field is missing
    from.send(verbs.monitorLines, [])
    from.request(verbs.evict, fields, EMPTY_BODY, 1, (outcome) => {
      // @ts-expect-error: the reply has one field
      if (outcome.kind === 'reply') void outcome.fields[1]
    })
  })
  // @ts-expect-error: the check does not match the declared type
  tuple<[count: number]>(isFlag)
  assert.equal(areFieldsOf(verbs.evict, [1]), true)
  assert.equal(areFieldsOf(verbs.evict, [true]), false)
})
