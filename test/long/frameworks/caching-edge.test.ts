/*
 * Runs frameworks with their default settings through an edge node with a reply cache. Producers and workers share that
 * node, because the flows expect each to see the other's writes immediately.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { CACHING_EDGE_FLAGS, cacheHitsOf, withMesh } from '../../support/mesh-processes.ts'
import { CELERY, DJANGO, Program, skipReason } from '../../system/frameworks/frameworks.ts'
import { bullmq } from '../../system/libraries/bullmq.ts'
import { sharedSessions } from '../../system/libraries/express-session.ts'
import { FlowFixture } from '../../system/libraries/flow.ts'

test('frameworks work through a caching edge node', (context) =>
  withMesh(3, [], async (mesh) => {
    const edge = await mesh.add(CACHING_EDGE_FLAGS)
    await mesh.formed(4)
    const { crossSlotFlows, flows } = bullmq('bullmq')
    for (const [at, [name, flow]] of Object.entries({ ...flows, ...crossSlotFlows }).entries())
      await context.test(`BullMQ: ${name}`, () => new FlowFixture(`queue${at}`, edge, edge).run(flow))

    await context.test('express-session', async () => {
      const hits = await cacheHitsOf(edge)
      await new FlowFixture('sessions', edge, edge).run(sharedSessions)
      assert.ok((await cacheHitsOf(edge)) > hits)
    })

    for (const framework of [CELERY, DJANGO]) {
      await context.test(framework.title, { skip: skipReason(framework), timeout: 180_000 }, async (own) => {
        const hits = await cacheHitsOf(edge)
        const program = new Program(framework, edge, edge)
        own.after(() => program.kill())
        assert.equal(await program.end(), 0, program.output)
        // Whether Celery repeats a read depends on timing.
        if (framework === DJANGO) assert.ok((await cacheHitsOf(edge)) > hits)
      })
    }
  }))
