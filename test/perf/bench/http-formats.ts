/**
 * Measures the size and CPU cost of a REST response in each format, against a running node.
 *
 *   node --import tsx test/perf/bench/http-formats.ts http://127.0.0.1:8379
 */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'

const FORMATS = {
  JSON: {},
  br: { 'accept-encoding': 'br' },
  gzip: { 'accept-encoding': 'gzip' },
  MessagePack: { accept: 'application/msgpack' },
}
/** Pairs of [records per value, request count]. */
const SIZES = [
  [1, 3000],
  [80, 1000],
  [8000, 30],
] as const

async function send(command: readonly string[], headers = {}): Promise<Buffer> {
  const outgoing = request(process.argv[2]!, { method: 'POST', headers }).end(JSON.stringify(command))
  return buffer((await once(outgoing, 'response'))[0] as IncomingMessage)
}

async function cpuTimeUs(): Promise<number> {
  const times = String(await send(['INFO', 'cpu'])).matchAll(/used_cpu_(?:sys|user):([\d.]+)/g)
  return [...times].reduce((sum, [, seconds]) => sum + Number(seconds) * 1e6, 0)
}

function record(id: number) {
  const name = Math.random().toString(36).slice(2)
  return {
    id,
    name,
    email: `${name}@example.com`,
    price: Math.floor(Math.random() * 1e5),
    tags: ['new', 'sale'],
  }
}

for (const [records, count] of SIZES) {
  await send(['SET', 'bench', JSON.stringify(Array.from({ length: records }, (_, id) => record(id)))])
  for (const [name, headers] of Object.entries(FORMATS)) {
    for (let i = 0; i < count; i++) await send(['GET', 'bench'], headers)
    const beforeUs = await cpuTimeUs()
    let bytes = 0
    for (let i = 0; i < count; i++) bytes = (await send(['GET', 'bench'], headers)).length
    const us = ((await cpuTimeUs()) - beforeUs) / count
    console.log(`${records} records, ${name}: ${bytes} bytes, ${us.toFixed(0)} µs`)
  }
}
