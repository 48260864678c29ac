/*
 * Regression tests for restarts of real processes on three hosts, configured as in the docs: no `id`, and default
 * ports. Each scenario once lost acknowledged writes or caused an outage that no tool could diagnose. `--thorough`
 * repeats each 20 times.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { show } from '../../support/reply.ts'
import { sized } from '../../support/thorough.ts'
import { preferCurrentBuild } from '../process/current-build.ts'
import { type Namespaces, namespacesFor } from './namespaces.ts'

const ALL = [0, 1, 2]
const ROUNDS = sized(1, 20)
const KEYS = Array.from({ length: 300 }, (_, number) => `key:${number}`)
const FLAGS = ['--protected-mode', 'no', '--mesh-secret', 'the secret of this test']
const OPTIONS = { timeout: ROUNDS * 120_000 }

class Machines {
  readonly network: Namespaces
  readonly nodes: ChildServer[] = []
  readonly #seedsOf: (index: number) => readonly number[]

  constructor(network: Namespaces, seedsOf: (index: number) => readonly number[]) {
    this.network = network
    this.#seedsOf = seedsOf
  }

  async start(index: number): Promise<void> {
    const { host, launch } = this.network.place(index)
    const seeds = this.#seedsOf(index).map((other) => `${this.network.place(other).host}:16379`)
    const [command, argv] = launch(process.execPath, [
      ...nodeCommand(),
      'start',
      ...FLAGS,
      '--seeds',
      seeds.join(),
    ])
    this.nodes[index] = await ChildServer.start(host, command, () => argv, process.env, 6379, host)
  }

  /** The distinct replies to one request for each key. */
  async #replies(index: number, request: (key: string) => string[], level = 'QUORUM'): Promise<string[]> {
    const client = await this.nodes[index]!.connect()
    client.command('MESH', 'CONSISTENCY', 'READ', 'QUORUM', 'WRITE', level)
    for (const key of KEYS) client.command(...request(key))
    const replies = await client.take(KEYS.length + 1)
    client.destroy()
    assert.equal(replies.length, KEYS.length + 1)
    return [
      ...new Set(
        replies.slice(1).map((reply) => (reply.type === 'bulk' ? String(reply.value) : show(reply))),
      ),
    ]
  }

  read(index: number): Promise<string[]> {
    return this.#replies(index, (key) => ['GET', key])
  }

  async write(index: number, value: string, level?: string): Promise<void> {
    assert.deepEqual(await this.#replies(index, (key) => ['SET', key, value], level), ['+OK'])
  }

  async isReady(index: number): Promise<boolean> {
    return (await fetch(`http://${this.nodes[index]!.host}:8379/readyz`)).status === 200
  }

  /** Waits until all three nodes are ready and in the same mesh. */
  async whole(deadlineMs = 60_000): Promise<void> {
    const isWhole = async (index: number): Promise<boolean> => {
      const client = await this.nodes[index]!.connect()
      const { value } = await client.call('INFO', 'mesh')
      client.destroy()
      return ['ready:1', 'nodes:3', 'slots_recovering:0'].every((line) =>
        String(value).includes(`mesh_${line}\r`),
      )
    }
    const describe = (): string => this.nodes.map(({ output }) => output).join('\n')
    await eventually(describe, async () => !(await Promise.all(ALL.map(isWhole))).includes(false), deadlineMs)
  }
}

async function inRounds(
  context: TestContext,
  seedsOf: (index: number) => readonly number[],
  run: (machines: Machines, value: string, round: number) => Promise<void>,
): Promise<void> {
  preferCurrentBuild()
  const network = namespacesFor(context, ALL.length)
  if (network === undefined) return
  const machines = new Machines(network, seedsOf)
  try {
    for (const index of ALL) await machines.start(index)
    await machines.whole()
    for (let round = 0; round < ROUNDS; round++) {
      await machines.write(1, `value ${round}`, 'ALL')
      await run(machines, `value ${round}`, round)
    }
  } finally {
    await Promise.all(machines.nodes.map((node) => node.kill()))
    network.remove()
  }
}

test('the first seed serves no keys and loses none if it restarts while partitioned', OPTIONS, (context) =>
  inRounds(
    context,
    () => ALL,
    async (machines, value) => {
      machines.network.partition([0], [1, 2])
      await machines.nodes[0]!.kill()
      await machines.start(0)
      const node = machines.nodes[0]!
      await eventually(
        () => node.output,
        () => /is waiting for the seeds|ready to accept/.test(node.output),
      )
      assert.equal(await machines.isReady(0), false)
      const reads = machines.read(0)
      machines.network.heal()
      assert.deepEqual(await reads, [value])
      await machines.whole()
      for (const index of ALL) assert.deepEqual(await machines.read(index), [value])
    },
  ),
)

test('a restarted node without seeds rejoins its mesh before serving', OPTIONS, (context) =>
  inRounds(
    context,
    (index) => (index === 0 ? [] : [0]),
    async (machines, value, round) => {
      await (round % 2 === 0 ? machines.nodes[0]!.kill() : machines.nodes[0]!.stop())
      await machines.start(0)
      assert.deepEqual(await machines.read(0), [value])
      await machines.write(0, 'later')
      await machines.whole()
      for (const index of ALL) assert.deepEqual(await machines.read(index), ['later'])
    },
  ),
)

test(
  "when two of three nodes restart simultaneously, the mesh recovers automatically from the third node's data",
  OPTIONS,
  (context) =>
    inRounds(
      context,
      () => ALL,
      async (machines, value) => {
        await Promise.all([1, 2].map((index) => machines.nodes[index]!.kill()))
        await eventually('the first node is not ready', async () => !(await machines.isReady(0)))
        const startMs = performance.now()
        await Promise.all([1, 2].map((index) => machines.start(index)))
        await machines.whole()
        context.diagnostic(`healed in ${Math.round(performance.now() - startMs)} ms`)
        for (const index of ALL) assert.deepEqual(await machines.read(index), [value])
      },
    ),
)
