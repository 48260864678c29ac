// runner: mostly-waits

// Tests `hypercache mesh --seeds` as the one command of each host. test/long/failures/three-hosts.test.ts runs 24 nodes.
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { loseNodeAndHostThenGrow, NEEDS_LINUX, Supervised, ThreeHosts } from './three-hosts.ts'

async function stopWithoutHandover({ endpoints, launched }: Supervised): Promise<void> {
  launched.signal('SIGTERM')
  assert.equal(await launched.exited, 0)
  // A node that hands over its copies says more than this.
  assert.equal(launched.stdout.match(/"msg":"goodbye"/g)?.length, endpoints.length)
}

async function restartHostByHost(hosts: ThreeHosts): Promise<void> {
  for (const [at, supervisor] of hosts.supervisors.entries()) {
    await hosts.step(`stop host ${at + 1}`, () => stopWithoutHandover(supervisor))
    await hosts.step(`start host ${at + 1}`, () => {
      supervisor.start()
      return hosts.settled()
    })
  }
}

test(
  'six nodes on three hosts lose a node and a host, get them back and grow, and lose no write',
  NEEDS_LINUX,
  (context) => loseNodeAndHostThenGrow(context, 2),
)

test(
  'hosts without persistence restart one by one, and do not move their copies to the others',
  NEEDS_LINUX,
  async (context) => {
    await restartHostByHost(await ThreeHosts.start(context, 2))
  },
)

test(
  'a host that stops while the previous one is being readmitted does not move its copies',
  NEEDS_LINUX,
  async (context) => {
    const hosts = await ThreeHosts.start(context, 2)
    const [first, second] = hosts.supervisors as [Supervised, Supervised]
    await hosts.step('restart one host, and stop the next', async () => {
      await stopWithoutHandover(first)
      first.start()
      await eventually('the banner', () => first.launched.stdout.includes('the mesh is ready'), 60_000)
      // On a slow machine, the readmission may already be over.
      await eventually(
        'the readmission has begun',
        async () => first.launched.stdout.includes('self-joined') || !(await second.seesAllMembersUp()),
      )
      await stopWithoutHandover(second)
    })
  },
)

test(
  'persistent nodes have a directory each, and keep all writes when all hosts restart at once',
  NEEDS_LINUX,
  async (context) => {
    const directory = mkdtempSync(join(tmpdir(), 'hypercache-hosts-'))
    const hosts = await ThreeHosts.start(context, 2, (host) => ['--dir', join(directory, host)])
    context.after(() => rmSync(directory, { recursive: true, force: true }))
    assert.deepEqual(readdirSync(join(directory, '127.0.0.2')), ['node-1', 'node-2'])
    await hosts.step('restart all hosts', async () => {
      for (const { launched } of hosts.supervisors) launched.signal('SIGTERM')
      assert.deepEqual(await Promise.all(hosts.supervisors.map(({ launched }) => launched.exited)), [0, 0, 0])
      for (const supervisor of hosts.supervisors) supervisor.start()
      await hosts.settled()
    })
  },
)

test('with seeds, a node that cannot start is retried, and the command fails only if none can', async (context) => {
  const port = await freePorts(2)
  const flags = ['--seeds', `127.0.0.1:${port + 10_000}`]
  const taken = net.createServer()
  context.after(() => taken.close())
  await new Promise<void>((resolve) => taken.listen(port + 1, '127.0.0.1', resolve))
  const supervisor = new Supervised('127.0.0.1', port, 2, flags)
  context.after(() => supervisor.powerOff())
  const { launched } = supervisor
  await eventually('a second retry', () =>
    /node-2 .*exit code 1.*restarting it in 1000 ms/.test(launched.stderr),
  )
  taken.close()
  await eventually('the banner', () => launched.stdout.includes('the mesh is ready'), 60_000)

  const duplicate = new Supervised('127.0.0.1', port, 2, flags).launched
  assert.equal(await duplicate.exited, 1)
  assert.match(duplicate.stderr, /port in use.*could not start/s)
})
