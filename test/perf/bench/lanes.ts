/**
 * Builds the requests for closed-loop.ts, assigning a node and keys to each connection.
 *
 * Keys are chosen in advance, at random, from those written by loadKeys. A lane can be restricted to keys whose primary
 * is the connected node, or to keys whose primary is another node.
 */
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { encodeRequest, type Reply } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import type { Lane } from './closed-loop.ts'
import { KEY_SPACE } from './load.ts'

/** For each slot, the port of its primary. */
export type SlotMap = readonly number[]

/** Where a request goes: to any node, to the primary of the key, or to a node that is not the primary. */
export type Routing = 'any' | 'direct' | 'proxied'

export interface LoadShape {
  readonly command: 'SET' | 'GET'
  readonly connections: number
  readonly pipeline: number
  readonly routing: Routing
  /** Sends WAIT 1 after every N commands. 0 disables it. */
  readonly waitEvery?: number
  /** Default: 3. */
  readonly valueBytes?: number
  /** Default: KEY_SPACE. */
  readonly keyCount?: number
  readonly greeting?: readonly string[] | undefined
  /** Writes keys that do not exist, so that a full cache must evict one for each. */
  readonly hasNewKeys?: true
}

const BATCHES = 64
/** With 50 lanes and a pipeline of 16, the keys repeat after 320,000 requests. By then a small cache has evicted them. */
const NEW_KEY_BATCHES = 400
const NEW_KEY_SPACE = 1e12
/** A generous bound: with 24 nodes, about one in 24 random keys qualifies. */
const DRAWS_MAX = 1000
const WAIT = encodeRequest(['WAIT', '1', '0'])
const WAIT_REPLY_BYTES = ':1\r\n'.length

export async function slotMapOf(port: number): Promise<SlotMap> {
  const client = await RespSocket.connect(port)
  const ranges = (await client.call('CLUSTER', 'SLOTS')).value as readonly Reply[]
  client.destroy()
  const ports: number[] = []
  for (const { value } of ranges) {
    const [first, last, primary] = value as readonly Reply[]
    const portOfPrimary = Number((primary!.value as readonly Reply[])[1]!.value)
    for (let slot = Number(first!.value); slot <= Number(last!.value); slot++) ports[slot] = portOfPrimary
  }
  return ports
}

/** Assigns the connections to `ports` round-robin. */
export function lanesOf(ports: readonly number[], map: SlotMap, shape: LoadShape): Lane[] {
  const { command, connections, greeting, pipeline, waitEvery = 0 } = shape
  const waits = waitEvery === 0 ? 0 : pipeline / waitEvery
  const value = 'x'.repeat(shape.valueBytes ?? 3)
  const reply = command === 'SET' ? '+OK\r\n' : `$${value.length}\r\n${value}\r\n`
  const replyBytes = pipeline * reply.length + waits * WAIT_REPLY_BYTES
  return Array.from({ length: connections }, (_, i) => {
    const port = ports[i % ports.length]!
    const batches = Array.from({ length: shape.hasNewKeys ? NEW_KEY_BATCHES : BATCHES }, () =>
      batch(port, map, shape, value),
    )
    return { port, batches, replyBytes, greeting: greeting && encodeRequest(greeting) }
  })
}

function batch(
  port: number,
  map: SlotMap,
  { command, hasNewKeys, keyCount = KEY_SPACE, routing, pipeline, waitEvery = 0 }: LoadShape,
  value: string,
): Buffer {
  const parts: Buffer[] = []
  for (let i = 1; i <= pipeline; i++) {
    const key = randomKey(port, map, routing, hasNewKeys ? NEW_KEY_SPACE : keyCount)
    parts.push(encodeRequest(command === 'SET' ? ['SET', key, value] : ['GET', key]))
    if (waitEvery > 0 && i % waitEvery === 0) parts.push(WAIT)
  }
  return Buffer.concat(parts)
}

export function keyOf(number: number): Buffer {
  return Buffer.from(`key:${String(number).padStart(12, '0')}`)
}

export function randomKey(port: number, map: SlotMap, routing: Routing, keySpace: number): Buffer {
  for (let draws = 0; draws < DRAWS_MAX; draws++) {
    const key = keyOf(Math.floor(Math.random() * keySpace))
    const isOwn = map[slotOf(key, 0, key.length)] === port
    if (routing === 'any' || isOwn === (routing === 'direct')) return key
  }
  throw new Error(`no key to be asked of port ${port} (${routing})`)
}
