/*
 * Tests the JSON item API on a mesh of real processes. Any node serves any key at the requested consistency level,
 * including while a node is down and after it returns. Invalid requests are harmless.
 */
import assert from 'node:assert/strict'
import net from 'node:net'
import test from 'node:test'
import type { GetRequest, Item, SetRequest } from '../../../src/http/item-json.ts'
import type { Problem } from '../../../src/http/problem.ts'
import type { Level } from '../../../src/redis/session/consistency-level.ts'
import { eventually } from '../../support/eventually.ts'
import { type Found, HttpItems, type Removed, type Stored } from '../../support/http-items.ts'
import { type MeshMember, type MeshProcesses, withMesh } from '../../support/mesh-processes.ts'

const TOKEN = 'the-token-of-this-mesh'
const KEYS = Array.from({ length: 30 }, (_, i) => Buffer.from([0xff, i]))

/** A promise-based HTTP client for one node. */
class Caller {
  readonly #items: HttpItems

  constructor({ port }: MeshMember) {
    this.#items = new HttpItems({ host: '127.0.0.1', port: port + 2000, token: TOKEN })
  }

  set(key: Buffer, value: string, more: Partial<SetRequest> = {}): Promise<Stored | Problem> {
    const none = { database: 0, level: undefined, ttlMs: 0, expiresAtMs: 0 }
    return new Promise((resolve) =>
      this.#items.set({ ...none, key, value: Buffer.from(value), ...more }, resolve),
    )
  }

  get(key: Buffer, more: Partial<GetRequest> = {}): Promise<Found | Problem> {
    const none = { database: 0, level: undefined, isOwnCopyEnough: false }
    return new Promise((resolve) => this.#items.get({ ...none, key, ...more }, resolve))
  }

  remove(key: Buffer): Promise<Removed | Problem> {
    return new Promise((resolve) => this.#items.remove({ key, database: 0, level: undefined }, resolve))
  }

  async item(key: Buffer, more: Partial<GetRequest> = {}): Promise<Item | undefined> {
    const outcome = await this.get(key, more)
    return outcome.kind === 'found' ? outcome.item : undefined
  }

  close(): void {
    this.#items.close()
  }
}

const STORED: Stored = { kind: 'stored' }

async function anyNodeAnswersAtEveryLevel(callers: readonly Caller[]): Promise<void> {
  for (const level of ['one', 'quorum', 'all'] as Level[]) {
    for (const [i, key] of KEYS.entries()) {
      assert.deepEqual(await callers[i % 3]!.set(key, `${level} ${i}`, { level, ttlMs: 600_000 }), STORED)
      const item = await callers[(i + 1) % 3]!.item(key, { level })
      assert.equal(String(item?.value), `${level} ${i}`)
      assert.ok(item!.expiresAtMs > Date.now())
    }
  }
}

/** Malformed requests, and requests that are not allowed. */
async function assertBadRequestsAreHarmless(member: MeshMember): Promise<void> {
  const say = (bytes: string): Promise<string> =>
    new Promise((resolve) => {
      const socket = net.connect(member.port + 2000, '127.0.0.1', () => socket.end(bytes, 'latin1'))
      let reply = ''
      socket.on('data', (chunk) => (reply += chunk.toString('latin1')))
      socket.on('error', () => {})
      socket.on('close', () => resolve(reply))
    })
  assert.match(await say('\0\xff'.repeat(500)), /^HTTP\/1\.1 400 /)
  assert.match(
    await say('GET /internal/get?key=k HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'),
    /^HTTP\/1\.1 401 /,
  )
  assert.match(await say('GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'), /^HTTP\/1\.1 200 /)
  const long = `POST /internal/set HTTP/1.1\r\nhost: x\r\nauthorization: Bearer ${TOKEN}\r\n`
  const head = `${long}content-type: application/json\r\ncontent-length: 999999999999\r\n\r\n{`
  assert.match(await say(head), /^HTTP\/1\.1 413 /)
}

async function aDeadNodeIsMissedByNobody(mesh: MeshProcesses, callers: readonly Caller[]): Promise<void> {
  const [near, , far] = callers as [Caller, Caller, Caller]
  await mesh.at(2).kill()
  for (const key of KEYS) {
    await eventually('a quorum confirms', async () => (await near.set(key, 'meanwhile')).kind === 'stored')
  }
  await eventually('all is refused', async () => {
    const outcome = await near.set(KEYS[1]!, 'x', { level: 'all' })
    return outcome.kind === 'problem' && outcome.code === 'NOT_DONE'
  })
  assert.deepEqual(await near.remove(KEYS[1]!), { kind: 'removed', count: 1 })
  await mesh.restart(mesh.at(2))
  await mesh.formed(3)
  for (const [i, key] of KEYS.entries()) {
    if (i === 1) continue
    await eventually('its own copy is what was set meanwhile', async () => {
      return String((await far.item(key, { isOwnCopyEnough: true }))?.value) === 'meanwhile'
    })
  }
  assert.deepEqual(await far.get(KEYS[1]!, { level: 'quorum' }), { kind: 'found', item: undefined })
}

test('keys can be read and written as JSON at any node of a mesh', { timeout: 240_000 }, () =>
  withMesh(3, ['--http-items', 'yes', '--http-token', TOKEN], async (mesh) => {
    const callers = mesh.members.map((member) => new Caller(member))
    await anyNodeAnswersAtEveryLevel(callers)
    await assertBadRequestsAreHarmless(mesh.at(0))
    await aDeadNodeIsMissedByNobody(mesh, callers)
    for (const caller of callers) caller.close()
  }),
)
