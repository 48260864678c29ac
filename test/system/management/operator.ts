/*
 * Helpers that query nodes as an operator would, over HTTP and with the `hypercache` CLI. Every HTTP response is
 * validated against the node's OpenAPI document and must not contain undocumented fields.
 */
import assert from 'node:assert/strict'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { type EmbeddedMesh, type EmbeddedNode, startNode } from '../../../src/index.ts'
import type { KeyOwners, Overview } from '../../../src/node/management/reports.ts'
import { readFile } from '../../../src/process/arguments.ts'
import { execute } from '../../../src/process/cli/command-line.ts'
import { eventually } from '../../support/eventually.ts'
import { RespSocket } from '../../support/resp-socket.ts'

// biome-ignore lint/suspicious/noExplicitAny: JSON that its schema has checked
export type Checked = any
type Target = Pick<EmbeddedNode, 'httpUrl'>

export const TIMEOUT_MS = 60_000
/** A dead node stays a member for the rest of a test. */
export const NO_EVICTION = { evictTimeout: 600_000 }
export const ajv = new Ajv2020()
/** Operations that have returned success, as `GET /path`. */
export const succeeded = new Set<string>()
let document: Checked

export async function documentOf({ httpUrl }: Target): Promise<Checked> {
  const forbidExtraProperties = (_name: string, value: Checked): unknown =>
    value?.properties ? { additionalProperties: false, ...value } : value
  document ??= JSON.parse(await (await fetch(`${httpUrl}/openapi.json`)).text(), forbidExtraProperties)
  return document
}

/** `request` is a method and path. For an event stream, the returned body is the text of the first event. */
export async function callApi(
  node: Target,
  request: string,
  json?: unknown,
  headers = {},
): Promise<{ status: number; body: Checked }> {
  const { components, paths } = await documentOf(node)
  const [method, target] = request.split(' ') as [string, string]
  const url = new URL(node.httpUrl + target)
  const path = Object.keys(paths).find((one) =>
    new RegExp(`^${one.replace(/\{\w+\}/, '.*')}$`).test(url.pathname),
  )!
  const { parameters = [], requestBody, responses } = paths[path][method.toLowerCase()]
  const response = await fetch(url, {
    method,
    body: JSON.stringify(json),
    headers: { 'content-type': 'application/json', authorization: 'Bearer', ...headers },
  })
  const { ok, status } = response
  const type = response.headers.get('content-type')!.split(';')[0]!
  const text = type === 'text/event-stream' ? (await eventsOf(response, 1))[0]! : await response.text()
  const body = type === 'application/json' ? JSON.parse(text) : text
  const assertValid = (schema: object | undefined, value: unknown): void =>
    assert.ok(
      ajv.validate(schema ?? false, value),
      `${request}: ${status} ${type} ${ajv.errorsText()}: ${text.slice(0, 500)}`,
    )
  const { content = {} } = responses[status] ?? (ok ? {} : components.responses.Refusal)
  assertValid((content[type] ?? content['*/*'])?.schema, body)
  if (!ok) return { status, body }
  if (json !== undefined) assertValid(requestBody.content['application/json'].schema, json)
  for (const name of url.searchParams.keys())
    assert.ok(
      parameters.some((one: Checked) => one.name === name),
      name,
    )
  succeeded.add(`${method} ${path}`)
  return { status, body }
}

export async function get(node: Target, path: string): Promise<Checked> {
  const { body, status } = await callApi(node, `GET ${path}`)
  assert.equal(status, 200, JSON.stringify(body))
  return body
}

/** Reads at least `count` events from a stream, then closes it. */
export async function eventsOf(response: Response, count: number): Promise<string[]> {
  let text = ''
  for await (const chunk of response.body!) {
    text += Buffer.from(chunk).toString()
    const events = text
      .split('\n\n')
      .slice(0, -1)
      .filter((event) => event.includes('data:'))
    if (events.length >= count) return events
  }
  assert.fail(`the stream has ended: ${text}`)
}

/** Polls `query` until its result satisfies `isWanted`. */
export async function until<Value>(
  query: () => Promise<Value>,
  isWanted: (value: Value) => boolean,
): Promise<Value> {
  let value!: Value
  const poll = async (): Promise<boolean> => {
    value = await query()
    return isWanted(value)
  }
  await eventually(String(isWanted), poll, TIMEOUT_MS).catch((error) =>
    assert.fail(`${error}\n${JSON.stringify(value)}`),
  )
  return value
}

export function overviewWhen(node: Target, isWanted: (overview: Overview) => boolean): Promise<Overview> {
  return until(() => get(node, '/cluster/overview'), isWanted)
}

/**
 * Waits until all nodes are serving and have imported their slots. Health may still be degraded, for example with too
 * few copies.
 */
export function settled(node: Target, count: number): Promise<Overview> {
  return overviewWhen(
    node,
    ({ nodes, state, summary }) =>
      state !== 'down' &&
      !summary.includes('being rebalanced') &&
      nodes.length === count &&
      nodes.every((one) => one.state === 'serving' && one.stats?.slotsImporting === 0),
  )
}

/** A new sharded mesh serves before its first primary has divided the slots. This waits until each node has its share. */
export function divided(node: Target): Promise<Overview> {
  return overviewWhen(node, ({ nodes }) =>
    nodes.every(
      ({ primarySlots, stats }) =>
        primarySlots > 0 && stats?.slotsImporting === 0 && stats.slotsMigrating === 0,
    ),
  )
}

export function agreed(node: Target, key: string): Promise<KeyOwners> {
  return until<KeyOwners>(
    () => get(node, `/cluster/owners/${key}`),
    ({ isConsistent }) => isConsistent,
  )
}

/** Sends the commands in one pipeline, and returns the values of their replies. */
export async function send({ port }: { port: number }, ...commands: string[][]): Promise<Checked[]> {
  const client = await RespSocket.connect(port, '127.0.0.1')
  for (const command of commands) client.command(...command)
  const replies = await client.take(commands.length)
  client.destroy()
  assert.deepEqual(
    replies.filter(({ type }) => type === 'error'),
    [],
  )
  return replies.map(({ value }) => value)
}

export async function fill(
  node: { port: number },
  count: number,
  prefix = 'key:',
  value = 'v',
): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, i) => prefix + i)
  await send(node, ...keys.map((key) => ['SET', key, value]))
  return keys
}

/**
 * Starts a node that bootstraps a second mesh with the same name and accepts a write. Returns once it and the given
 * mesh, which must have keys, have detected each other.
 */
export async function secondMesh({ name, nodes: [first] }: EmbeddedMesh): Promise<EmbeddedNode> {
  const foreignNode = await startNode({ mesh: true, meshName: name, id: 'stranger' })
  await fill(foreignNode, 1, 'strange:')
  await send(first, [
    'CLUSTER',
    'MEET',
    foreignNode.host,
    `${foreignNode.port}`,
    foreignNode.busAddress.split(':')[1]!,
  ])
  for (const node of [first, foreignNode]) await overviewWhen(node, ({ otherMesh }) => otherMesh !== null)
  return foreignNode
}

/** Runs a command in this process. `line` is split at spaces. */
export async function hypercache(node: Target | undefined, line: string, environment = {}) {
  const [name, ...args] = line.split(' ')
  const port = node === undefined ? [] : ['--http-port', new URL(node.httpUrl).port]
  const printed = { out: '', err: '' }
  const into = (stream: 'out' | 'err') => ({ write: (text: string) => (printed[stream] += text) })
  const terminal = { environment, readFile, out: into('out'), err: into('err') }
  const code = await execute([name!, ...port, ...args], terminal)
  return { code, ...printed }
}
