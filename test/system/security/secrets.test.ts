/*
 * Passwords and secrets for operators: what a password protects, where secrets can be read, and what is refused.
 * These are the findings of a security review, repeated with the built program.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import test from 'node:test'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { Launched } from '../process/launched.ts'

const PASSWORD = 'hunter2'
const IN_A_MESH = { HYPERCACHE_MESH: 'yes' }
const WHY = /has refused this node: its mesh-secret differs .*without one, the same --requirepass/
const WHO = /tried to join and was refused: its mesh-secret differs/

function startAt(port: number, flags: readonly string[]): Launched {
  return new Launched(['start', '--port', String(port), '--bind', '127.0.0.1', ...flags], IN_A_MESH)
}

async function infoSays(client: RespSocket, pattern: RegExp): Promise<boolean> {
  return pattern.test(String((await client.call('CLUSTER', 'INFO')).value))
}

test('without a mesh-secret only nodes that were started with the same password can join', {
  timeout: 60_000,
}, async () => {
  const port = await freePorts(3)
  const seeds = ['--seeds', `127.0.0.1:${port + 10_000}`]
  const owner = startAt(port, ['--requirepass', PASSWORD])
  const others: Launched[] = []
  try {
    const client = await owner.connect(port)
    assert.equal(show(await client.call('AUTH', PASSWORD)), '+OK')
    await eventually('the first node serves', async () => {
      return show(await client.call('SET', 'private', 's3cret')) === '+OK'
    })
    const unknownPeer = startAt(port + 1, seeds)
    others.push(unknownPeer)
    await eventually('both say why', () => WHY.test(unknownPeer.stdout) && WHO.test(owner.stdout))
    const outside = await unknownPeer.connect(port + 1)
    assert.notEqual(show(await outside.call('GET', 'private')), '"s3cret"')
    assert.ok(await infoSays(client, /cluster_known_nodes:1\r/))

    const friend = startAt(port + 2, [...seeds, '--requirepass', PASSWORD])
    others.push(friend)
    const inside = await friend.connect(port + 2)
    assert.equal(show(await inside.call('AUTH', PASSWORD)), '+OK')
    await eventually('a node with the password joins', () => infoSays(inside, /cluster_known_nodes:2\r/))
    await eventually('it answers', async () => show(await inside.call('GET', 'private')) === '"s3cret"')

    assert.equal(show(await client.call('CONFIG', 'SET', 'requirepass', 'other')), '+OK')
    await eventually('the log says what that means', () =>
      /requirepass was changed for clients only/.test(owner.stdout),
    )
    for (const { stdout } of [owner, ...others]) assert.doesNotMatch(stdout, /hunter2/)
  } finally {
    await Promise.all([owner, ...others].map((one) => one.kill()))
  }
})

test('a short mesh-secret is refused with a hint to hypercache secret, which prints a good one', {
  timeout: 30_000,
}, async () => {
  const refused = new Launched(['start', '--mesh-secret', 'cache202611'])
  assert.equal(await refused.exited, 2)
  assert.match(
    refused.stderr,
    /--mesh-secret: .*at least 16 characters: hypercache secret prints a random one/,
  )
  assert.doesNotMatch(refused.stderr, /cache202611/)
  const made = [new Launched(['secret']), new Launched(['secret'])]
  for (const one of made) assert.equal(await one.exited, 0)
  for (const { stdout } of made) assert.match(stdout, /^[0-9a-f]{64}\n$/)
  assert.notEqual(made[0]!.stdout, made[1]!.stdout)
})

/** The command lines of all processes, as `ps` shows them to every user of the machine. */
function commandLines(): string[] {
  const lines: string[] = []
  for (const name of readdirSync('/proc')) {
    if (!/^[0-9]+$/.test(name)) continue
    try {
      lines.push(readFileSync(`/proc/${name}/cmdline`, 'latin1').replaceAll('\0', ' '))
    } catch {
      // The process has ended meanwhile.
    }
  }
  return lines
}

test('passwords given as flags are hidden in the list of processes, and the nodes use them', {
  timeout: 60_000,
  skip: process.platform !== 'linux' && 'the list of processes is read as on Linux',
}, async () => {
  const port = await freePorts(2)
  const password = `password-${port}-of-this-test`
  const argv = ['mesh', '--nodes', '2', '--bind', '127.0.0.1', '--port', String(port)]
  const mesh = new Launched([...argv, '--mesh-secret', `${password}-mesh`, `--requirepass=${password}`])
  try {
    const clients = [await mesh.connect(port), await mesh.connect(port + 1)]
    for (const client of clients) {
      assert.match(show(await client.call('GET', 'k')), /NOAUTH/)
      assert.equal(show(await client.call('AUTH', password)), '+OK')
    }
    await eventually('both are one mesh', () => infoSays(clients[1]!, /cluster_known_nodes:2\r/))
    const lines = commandLines().filter((line) => line.includes(`--port ${port}`))
    assert.ok(lines.length >= 2, 'the launcher and its first node are in the list')
    assert.deepEqual(
      commandLines().filter((line) => line.includes(password)),
      [],
    )
    assert.ok(
      lines.some((line) => line.includes('--requirepass=(hidden)')),
      lines.join('\n'),
    )
  } finally {
    mesh.signal('SIGTERM')
    await mesh.exited
  }
})
