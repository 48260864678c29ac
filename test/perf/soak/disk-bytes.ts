/*
 * Runs the scenarios of test/long/simulation/disk-bytes.test.ts with real processes and files. They start thousands of
 * nodes, so only `npm run test:long -- --thorough` includes them. To run directly: `node --import tsx
 * test/perf/soak/disk-bytes.ts`.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ChildServer } from '../../support/child-server.ts'
import { AUDIT, damagedLogsOf, REFUSAL, STEPS } from '../../support/damaged-logs.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { startOurNode } from '../../support/our-node.ts'
import { show } from '../../support/reply.ts'
import type { DiskImage } from '../../support/simulated-disk.ts'

const TIMEOUT_MS = 120_000

process.env.HYPERCACHE_NODE ??= 'dist'
const root = mkdtempSync(join(tmpdir(), 'hypercache-bytes-'))

class RealDisk {
  readonly #dir = mkdtempSync(join(root, 'node-'))
  readonly #dataDir = join(this.#dir, 'appendonlydir')
  readonly flags = ['--dir', this.#dir, '--appendonly', 'yes']

  get image(): DiskImage {
    const files = readdirSync(this.#dataDir, { withFileTypes: true }).filter((entry) => entry.isFile())
    return new Map(files.map(({ name }) => [name, readFileSync(join(this.#dataDir, name))]))
  }

  set image(image: DiskImage) {
    rmSync(this.#dataDir, { recursive: true })
    mkdirSync(this.#dataDir)
    for (const [name, bytes] of image) writeFileSync(join(this.#dataDir, name), bytes)
  }
}

/** Returns the last reply. */
async function call(server: ChildServer, ...requests: string[]): Promise<string> {
  const client = await server.connect()
  let reply = ''
  for (const request of requests) reply = show(await client.call(...request.split(' ')), 9000)
  client.destroy()
  return reply
}

/** Returns the first state that the node serves, or its output if it exits instead. */
async function outcomeOf(server: ChildServer): Promise<string> {
  let reply = ''
  const hasOutcome = async (): Promise<boolean> => {
    reply = await call(server, AUDIT).catch(String)
    return reply.startsWith('[') || server.hasExited
  }
  await eventually(() => `${reply}\n${server.output}`, hasOutcome, TIMEOUT_MS)
  return reply.startsWith('[') ? reply : server.output
}

/** Returns the state before the first step, and after each. */
async function write(server: ChildServer): Promise<string[]> {
  const states = [await outcomeOf(server)]
  for (const step of STEPS) states.push(await call(server, ...step, AUDIT))
  assert.equal(states.at(-1), '["23", (nil)]')
  return states
}

async function standalone(damage: string): Promise<void> {
  const disk = new RealDisk()
  const first = await startOurNode(disk.flags)
  const states = await write(first)
  await first.kill()
  const outcomes: string[] = []
  for (const [what, image] of damagedLogsOf(disk.image)) {
    if (!what.startsWith(damage)) continue
    disk.image = image
    const outcome = await startOurNode(disk.flags).then(
      (server) => outcomeOf(server).finally(() => server.kill()),
      String,
    )
    assert.ok(states.includes(outcome) || REFUSAL.test(outcome), `${what}: ${outcome}`)
    outcomes.push(outcome)
  }
  const served = states.map((state) => outcomes.filter((seen) => seen === state).length)
  assert.ok(served.at(-1)! > 0, 'damage behind the last record does no harm')
  console.log(`alone, ${damage}: ${outcomes.length} logs; the states were served ${served.join(', ')} times`)
}

async function inMesh(damage: string): Promise<void> {
  const disks = [new RealDisk(), new RealDisk(), new RealDisk()]
  const mesh = await MeshProcesses.form(
    3,
    [],
    disks.map(({ flags }) => flags),
  )
  const { members } = mesh
  const [primary, absent] = await mesh.byRank()
  // This replica misses all the writes, so only one intact copy will remain.
  await absent!.kill()
  const last = (await write(primary!.server)).at(-1)
  await mesh.kill()
  const images = disks.map(({ image }) => image)
  const damaged = members.indexOf(primary!)
  let count = 0
  for (const [what, image] of damagedLogsOf(images[damaged]!)) {
    if (!what.startsWith(damage)) continue
    for (const [i, disk] of disks.entries()) disk.image = i === damaged ? image : images[i]!
    await Promise.all(members.map((member) => member.start(members.map(({ bus }) => bus))))
    for (const { name, server } of members) assert.equal(await outcomeOf(server), last, `${what}, ${name}`)
    await mesh.kill()
    if (++count % 100 === 0) console.log(`mesh, ${what}`)
  }
  console.log(`mesh, ${damage}: ${count} logs, nothing lost`)
}

try {
  for (const scenario of [standalone, inMesh]) await Promise.all(['cut', 'flipped'].map(scenario))
} finally {
  rmSync(root, { recursive: true, force: true })
}
