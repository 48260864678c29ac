/*
 * Five nodes in separate network namespaces, in which the kernel drops packets: under loss no node is evicted, a node
 * that is cut off refuses requests, and afterwards every acknowledged write is there.
 *
 * One mesh and one workload run through all faults. Clients reach every node all the time; only the nodes do not
 * reach each other. Skipped with a message if namespaces cannot be created.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { Ledger } from '../../perf/soak/ledger.ts'
import { pause, Workload } from '../../perf/soak/workload.ts'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'
import { type Reply, show } from '../../support/reply.ts'
import { preferCurrentBuild } from '../process/current-build.ts'
import { type Namespaces, namespacesFor } from './namespaces.ts'

const NODES = 5
const KEYS = 2000
const RATE = 500
const FLAGS = ['--protected-mode', 'no', '--mesh-secret', 'of the namespaces', '--replication-factor', '5']
const WHOLE_MS = 60_000
const LOSS_MS = 5000
const CUT_MS = 3000
const FAILED_SHARE_MAX = 0.02
const REFUSED = /^-(?:CLUSTERDOWN|NOREPLICAS)/

/** The failures of other nodes that a node reports. */
async function eventsAt(member: MeshMember): Promise<string[]> {
  const client = await member.connect()
  const { value } = await client.call('MESH', 'EVENTS', '100')
  client.destroy()
  return (value as readonly Reply[]).map((row) => show(row))
}

/** Waits until that node refuses requests for each of these keys. */
async function refusesAll(member: MeshMember, keys: readonly string[]): Promise<void> {
  const client = await member.connect()
  const deadlineMs = performance.now() + WHOLE_MS
  for (;;) {
    for (const key of keys) client.command('SET', key, 'of the minority')
    const replies = (await client.take(keys.length)).map((reply) => show(reply))
    if (replies.every((reply) => REFUSED.test(reply))) break
    const wrong = replies.find((reply) => !REFUSED.test(reply))
    assert.ok(performance.now() < deadlineMs, `${member.name} still answers ${wrong}`)
    await pause(500)
  }
  client.destroy()
}

class Scenario {
  readonly mesh: MeshProcesses
  readonly network: Namespaces
  readonly workload: Workload
  readonly seed = seedOfRun()

  constructor(mesh: MeshProcesses, network: Namespaces) {
    this.mesh = mesh
    this.network = network
    this.workload = new Workload(new Ledger(new Prng(this.seed), KEYS), mesh.members, RATE)
  }

  /** Injects and heals a fault, then checks that the mesh has re-formed and every node serves every acknowledged write. */
  async withFault(begin: () => void, duringFault: () => Promise<void>): Promise<void> {
    this.workload.start()
    begin()
    await duringFault()
    this.network.heal()
    await this.mesh.formed(NODES, WHOLE_MS)
    await this.workload.stop()
    // A node that has just come back may still recover some slots: it refuses requests until they are complete.
    const deadlineMs = performance.now() + WHOLE_MS
    let unread = await this.workload.readAll()
    while (unread > 0 && performance.now() < deadlineMs) unread = await this.workload.readAll()
    assert.deepEqual(this.workload.ledger.violations, [], `SEED=${this.seed}`)
    assert.equal(unread, 0, 'every key is told by every node')
  }
}

test('five nodes in separate network namespaces', { timeout: 300_000 }, async (context) => {
  preferCurrentBuild()
  const network = namespacesFor(context, NODES)
  if (network === undefined) return
  let scenario: Scenario | undefined
  try {
    const mesh = await MeshProcesses.start(NODES, FLAGS, [], {}, (index) => network.place(index))
    scenario = new Scenario(mesh, network)
    await faults(context, scenario)
  } finally {
    scenario?.workload.end()
    await scenario?.mesh.kill()
    network.remove()
  }
})

async function faults(context: TestContext, scenario: Scenario): Promise<void> {
  const { mesh, network, workload } = scenario

  await context.test('10% packet loss evicts no node and fails under 2% of requests', async () => {
    await scenario.withFault(
      () => network.dropPackets(0.1),
      () => pause(LOSS_MS),
    )
    for (const member of mesh.members) {
      const deaths = (await eventsAt(member)).filter((event) => /peer dead|member removed/.test(event))
      assert.deepEqual(deaths, [], member.name)
    }
    const { failedShare, failures } = workload.ledger
    const summary = `${failedShare} failed: ${JSON.stringify([...failures])}`
    context.diagnostic(summary)
    assert.ok(failedShare < FAILED_SHARE_MAX, summary)
  })

  await context.test('a one-way link failure loses no writes', () =>
    scenario.withFault(
      () => network.cutOneWay(0, 1),
      () => pause(CUT_MS),
    ),
  )

  await context.test('the minority side of a partition refuses requests, and no writes are lost', () =>
    scenario.withFault(
      () => network.partition([0, 1, 2], [3, 4]),
      async () => {
        const keys = Array.from({ length: 200 }, (_, i) => `minority:${i}`)
        await Promise.all([mesh.at(3), mesh.at(4)].map((member) => refusesAll(member, keys)))
      },
    ),
  )

  await context.test('a partition bridged by a single node loses no writes', () =>
    scenario.withFault(
      () => network.partition([0, 1], [3, 4]),
      () => pause(CUT_MS),
    ),
  )
}
