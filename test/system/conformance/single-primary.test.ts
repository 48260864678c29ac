/*
 * Runs the single-node conformance scripts through a replica of a default (single-primary) mesh. Replies must match a
 * standalone Redis for keys in any slots.
 */

import { startDefaultSubject } from '../../support/mesh-subject.ts'
import { conformance } from './runner.ts'
import { SINGLE_PRIMARY_CASES } from './single-primary-cases.ts'

conformance('through a replica', SINGLE_PRIMARY_CASES, {
  startOurs: startDefaultSubject,
  isBrief: !process.env.THOROUGH,
})
