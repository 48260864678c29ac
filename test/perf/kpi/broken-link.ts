/** Measures how long clients wait when the link between the primary and one replica breaks, and when it heals. */
import {
  type MeshMember,
  MeshProcesses,
  PLACEMENT_FLAGS,
  PLACEMENTS,
  until,
} from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import { pause } from '../soak/workload.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const [CUTS, CUTS_QUICK] = [4, 1]
const CLIENTS_PER_NODE = 4
const PHASE_MS = 3000
const WAIT_MS_MAX = 1000
const FLAGS = ['--enable-debug-command', 'local', '--mesh-secret', 'the-secret-of-this-mesh']

interface Load {
  isStopped: boolean
  /** The longest time between two acknowledged writes of one client. */
  longestMs: number
  errors: number
}

async function write(member: MeshMember, key: string, load: Load): Promise<void> {
  let client = await member.connect()
  let acknowledgedMs = performance.now()
  while (!load.isStopped) {
    if (client.isClosed) client = await member.connect()
    const { type } = await client.call('INCR', key)
    load.longestMs = Math.max(load.longestMs, performance.now() - acknowledgedMs)
    if (type === 'integer') acknowledgedMs = performance.now()
    else load.errors++
  }
  client.destroy()
}

async function cutAndHeal(mesh: MeshProcesses, rank: number) {
  const owners = await mesh.primaryAndReplicas()
  const [primary, replica] = [owners[0], owners[rank]!]
  const chaos = (...args: string[]) =>
    until(replica, ['MESH', 'CHAOS', ...args], ({ value }) => value === 'OK')
  const load: Load = { isStopped: false, longestMs: 0, errors: 0 }
  const clients = owners.flatMap((member) =>
    Array.from({ length: CLIENTS_PER_NODE }, (_, at) => write(member, `${member.name}:${at}`, load)),
  )
  try {
    await pause(PHASE_MS)
    load.longestMs = 0
    await chaos('PARTITION', primary.name)
    await pause(PHASE_MS)
    const { errors, longestMs: cutMs } = load
    load.longestMs = 0
    await chaos('CLEAR')
    await until(replica, ['CLUSTER', 'LINKS'], (reply) => !show(reply, 2000).includes('"via"'))
    await pause(WAIT_MS_MAX)
    return { cutMs, returnMs: load.longestMs, returnErrors: load.errors - errors }
  } finally {
    load.isStopped = true
    await Promise.all(clients)
  }
}

async function measure({ isQuick, log, placement }: Task): Promise<KpiResult> {
  let [cutMs, returnMs, errors] = [0, 0, 0]
  for (let cut = 0; cut < (isQuick ? CUTS_QUICK : CUTS); cut++) {
    // A new mesh each time, because repeated cuts of one link would count as flapping.
    const mesh = await MeshProcesses.start(3, [...FLAGS, ...PLACEMENT_FLAGS[placement]])
    const result = await cutAndHeal(mesh, 1 + (cut % 2)).finally(() => mesh.kill())
    log(`${result.cutMs.toFixed(0)} ms at the cut, ${result.returnMs.toFixed(0)} ms at the return`)
    cutMs = Math.max(cutMs, result.cutMs)
    returnMs = Math.max(returnMs, result.returnMs)
    errors += result.returnErrors
  }
  return {
    values: { 'at the cut, ms': cutMs, 'at the return, ms': returnMs, 'errors at the return': errors },
    holds: Math.max(cutMs, returnMs) <= WAIT_MS_MAX && errors === 0,
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'broken-link',
    question: 'Longest wait of 12 clients when the encrypted link between the primary and a replica breaks',
    target: '1 s',
    placements: PLACEMENTS,
    measure,
  },
]
