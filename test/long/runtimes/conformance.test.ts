/*
 * Runs the conformance cases on one node of the packed package, under Bun and under Deno.
 */
import { describe } from 'node:test'
import { startOurNode } from '../../support/our-node.ts'
import { conformance } from '../../system/conformance/runner.ts'
import { SINGLE_PRIMARY_CASES } from '../../system/conformance/single-primary-cases.ts'
import { OTHER_RUNTIMES } from '../../system/runtimes/installations.ts'

for (const { install, name, skip } of OTHER_RUNTIMES) {
  describe(`conformance under ${name}`, { skip }, () => {
    conformance(name, SINGLE_PRIMARY_CASES, {
      startOurs: (flags) => startOurNode(flags, install().cli),
      isBrief: !process.env.THOROUGH,
    })
  })
}
