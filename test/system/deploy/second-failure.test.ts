/*
 * One node of a cache is stopped, as in every rolling update, and the primary's machine is lost before it has returned. The survivor
 * is one of only two voters, and cannot tell that loss from a partition. So the mesh resumes only if the template sets `forget-after`.
 */
// runner: mostly-waits

import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { knownNodes } from '../../support/mesh-processes.ts'
import { namespacesFor } from '../namespaces/namespaces.ts'
import { call, DEADLINE_MS, Fleet, MACHINE_COUNT, SERVICES } from './fleet.ts'

test('a cache serves its keys again after the primary is lost while another node restarts', (context) =>
  losePrimary(context, 'at once'))

test('it also does if the restarting node had already been removed from the member list', (context) =>
  losePrimary(context, 'after the removal'))

async function losePrimary(context: TestContext, when: 'at once' | 'after the removal'): Promise<void> {
  const network = namespacesFor(context, MACHINE_COUNT)
  if (network === undefined) return
  const fleet = new Fleet('cache', network)
  context.after(() => {
    if (!context.passed)
      for (const { container, name } of fleet.history) console.error(name, container.output)
    fleet.close()
  })
  await Promise.all(SERVICES.map((service) => fleet.start(service)))
  await fleet.untilServing()
  const primary = (await fleet.primary())!
  const [restarted, survivor] = fleet.running.filter((node) => node !== primary)

  assert.equal(await fleet.end(restarted!, 'stop'), 0)
  const isRemoved = async () => knownNodes(String(await call(survivor!, 'CLUSTER', 'INFO'))) === 2
  if (when === 'after the removal')
    await eventually('the stopped node has been removed', isRemoved, DEADLINE_MS)
  assert.equal(String(await call(survivor!, 'SET', 'key', 'value')), 'OK')
  await fleet.end(primary, 'lose')
  const returned = await fleet.start(restarted!.service, { hasNewAddress: true })

  await fleet.untilServing()
  assert.equal(String(await call(returned, 'GET', 'key')), 'value')
}
