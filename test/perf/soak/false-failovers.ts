/*
 * Checks that a mesh with the default settings keeps its primary on a bad machine or network.
 *
 *   npm run soak:false-failovers -- --mode saturation|throttling|loss [--minutes 20] [--rate 200] [--seed s]
 *
 *   saturation   four busy processes per core compete with the nodes
 *   throttling   each node is stopped and continued every 50 ms, out of phase with the others
 *   loss         the kernel drops 5 % of the packets between nodes (requires root, iproute2 and iptables)
 *
 * Prints a line of JSON. Exits with 1 if an acknowledged write was lost or there was more than one failover.
 */
import { spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { type MeshMember, MeshProcesses, parseStats } from '../../support/mesh-processes.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'
import { Namespaces } from '../../system/namespaces/namespaces.ts'
import { Ledger } from './ledger.ts'
import { pause, Workload } from './workload.ts'

const MODES = ['saturation', 'throttling', 'loss']
const NODES = 3
const KEYS = 1000
const COMPETITORS_PER_CORE = 4
const THROTTLE_MS = 50
const LOSS_RATE = 0.05
const FAILOVERS_MAX = 1
const NETWORK_FLAGS = ['--protected-mode', 'no', '--mesh-secret', 'the secret of the soak test']

async function saturate(durationMs: number): Promise<void> {
  // A competitor also exits if this process is killed.
  const spin = `while kill -0 ${process.pid}; do :; done`
  const competitors = Array.from({ length: COMPETITORS_PER_CORE * availableParallelism() }, () =>
    spawn('sh', ['-c', spin], { stdio: 'ignore' }),
  )
  await pause(durationMs)
  for (const competitor of competitors) competitor.kill()
}

async function throttle(member: MeshMember, index: number, durationMs: number): Promise<void> {
  const endMs = performance.now() + durationMs
  await pause((2 * THROTTLE_MS * index) / NODES)
  while (performance.now() < endMs) {
    member.freeze()
    await pause(THROTTLE_MS)
    member.thaw()
    await pause(THROTTLE_MS)
  }
}

async function sumOf(field: string, members: readonly MeshMember[]): Promise<number> {
  let sum = 0
  for (const member of members) {
    const client = await member.connect()
    sum += Number(parseStats(await client.call('MESH', 'INFO')).get(field))
    client.destroy()
  }
  return sum
}

async function soak(mesh: MeshProcesses, seed: number, rate: number, disturb: () => Promise<unknown>) {
  const [primary, ...replicas] = await mesh.primaryAndReplicas()
  // The counters miss no failover, however brief.
  const readCounters = async () => ({
    failovers: await sumOf('mesh_elections_won', replicas),
    reelections: await sumOf('mesh_elections_won', [primary]),
    linkTimeouts: await sumOf('mesh_links_timed_out', mesh.members),
  })
  const before = await readCounters()
  const ledger = new Ledger(new Prng(seed), KEYS)
  const workload = new Workload(ledger, mesh.members, rate)
  try {
    workload.start()
    await disturb()
    await workload.stop()
    const after = await readCounters()
    const unread = await workload.readAll()
    return {
      failovers: after.failovers - before.failovers,
      reelections: after.reelections - before.reelections,
      linkTimeouts: after.linkTimeouts - before.linkTimeouts,
      operations: ledger.doneCount,
      failedShare: ledger.failedShare,
      lost: ledger.lostCount,
      unread,
      violations: ledger.violations,
    }
  } finally {
    workload.end()
  }
}

const { values: flags } = parseArgs({
  options: {
    mode: { type: 'string', default: '' },
    minutes: { type: 'string', default: '20' },
    rate: { type: 'string', default: '200' },
    seed: { type: 'string', default: String(seedOfRun()) },
  },
})
if (!MODES.includes(flags.mode)) throw new Error(`--mode must be one of ${MODES.join(', ')}`)
process.env.HYPERCACHE_NODE ??= 'dist'

const durationMs = Number(flags.minutes) * 60_000
const network = flags.mode === 'loss' ? new Namespaces(NODES) : undefined
let mesh: MeshProcesses | undefined
try {
  mesh = await MeshProcesses.start(NODES, NETWORK_FLAGS, [], {}, network?.place.bind(network))
  const { members } = mesh
  const report = await soak(mesh, Number(flags.seed), Number(flags.rate), async () => {
    if (flags.mode === 'saturation') return saturate(durationMs)
    if (flags.mode === 'throttling')
      return Promise.all(members.map((member, index) => throttle(member, index, durationMs)))
    network!.dropPackets(LOSS_RATE)
    await pause(durationMs)
    network!.heal()
  })
  if (report.failovers > 0)
    for (const { name, server } of members) console.error(`${name}:\n${server.output}`)
  console.log(JSON.stringify({ ...flags, ...report }))
  const hasPassed = report.violations.length === 0 && report.unread === 0 && report.failovers <= FAILOVERS_MAX
  process.exitCode = hasPassed ? 0 : 1
} finally {
  await mesh?.kill()
  network?.remove()
}
