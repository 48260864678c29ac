/*
 * Runs an attack against a node and then checks that the node is still healthy.
 *
 * After every test, the process must be alive and serve both a new and an existing client, and its log must show no
 * unexpected errors or unhandled exceptions. The check lives here so that no test can omit it.
 */
import assert from 'node:assert/strict'
import type { ChildServer } from '../../support/child-server.ts'
import { startSubject } from '../../support/our-node.ts'
import { type Argument, show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { preferCurrentBuild } from './current-build.ts'

preferCurrentBuild()

export const MEBIBYTE = 1024 * 1024

export interface MonitoredNode {
  readonly server: ChildServer
  /** A client that connected and authenticated before the attack. */
  readonly witness: RespSocket
}

interface MonitorOptions {
  readonly flags?: readonly string[]
  readonly password?: string
}

/** Starts a node, runs the test, checks that the node is healthy, and kills it. */
export async function withMonitoredNode(
  options: MonitorOptions,
  run: (node: MonitoredNode) => Promise<void>,
): Promise<void> {
  const { flags = [], password = '' } = options
  const server = await startSubject(password === '' ? flags : [...flags, '--requirepass', password])
  try {
    const witness = await server.connect()
    if (password !== '') assert.equal((await witness.call('AUTH', password)).value, 'OK')
    await run({ server, witness })
    await assertHealthy(server, witness, password)
  } finally {
    await server.kill()
  }
}

async function assertHealthy(server: ChildServer, witness: RespSocket, password: string): Promise<void> {
  assert.ok(!server.hasExited, `the node ended:\n${server.output}`)
  assert.equal(show(await witness.call('PING')), '+PONG', 'the old client is served')
  const newClient = await server.connect()
  if (password !== '') await newClient.call('AUTH', password)
  assert.equal(show(await newClient.call('SET', 'newcomer', 'here')), '+OK', 'a new client is served')
  assert.equal(show(await newClient.call('GET', 'newcomer')), '"here"', 'a new client is served rightly')
  newClient.destroy()
  assert.doesNotMatch(
    server.output,
    /unhandled|uncaught|unexpected error|because of a bug/i,
    'nothing escaped',
  )
}

/** Reads a numeric INFO field. */
export async function infoNumber(client: RespSocket, name: string): Promise<number> {
  const text = String((await client.call('INFO', 'everything')).value)
  const found = new RegExp(`^${name}:(.*)\\r?$`, 'm').exec(text)
  assert.ok(found !== null, `INFO has no ${name}`)
  return Number(found[1])
}

/** The lines of CLIENT LIST as maps of their fields. */
export async function clientList(client: RespSocket): Promise<Record<string, string>[]> {
  const text = String((await client.call('CLIENT', 'LIST')).value)
  const lines = text.split('\n').filter((line) => line !== '')
  return lines.map((line) => Object.fromEntries(line.split(' ').map((field) => field.split(/=(.*)/s))))
}

/** Pipelines many requests over one connection in batches, and asserts that each succeeds. */
export async function pipeline(
  client: RespSocket,
  count: number,
  request: (index: number) => Argument[],
): Promise<void> {
  const batchSize = 2000
  for (let from = 0; from < count; from += batchSize) {
    const to = Math.min(count, from + batchSize)
    for (let index = from; index < to; index++) client.command(...request(index))
    const replies = await client.take(to - from)
    const refused = replies.find((reply) => reply.type === 'error')
    assert.ok(refused === undefined && replies.length === to - from, `of ${to - from}: ${show(refused)}`)
  }
}

/** RSS growth since `beforeBytes`. */
export function grownBy(server: ChildServer, beforeBytes: number): number {
  return server.residentBytes - beforeBytes
}
