/*
 * Makes a primary roll back a script or transaction that has ruined the keys of the workload. The workload knows nothing of it, so
 * its checks fail if any of those writes survives, or if a key is not restored.
 */
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import { type Command, LocalConnection, type OnReply } from '../workloads/local-reads/connection.ts'

const MARKER = 'runaway'
/** The loop has an end only so that a defect cannot hang the simulator. */
const LOOP = 'for i = 1, 1e9 do end'
const OVERWRITE = "redis.pcall('SET', KEYS[1], 'runaway')"
/** In sharded mode, only the declared key is changed, because the other calls fail. */
const RUINS = {
  key: OVERWRITE,
  keys: `for i, key in ipairs(redis.pcall('KEYS', '*')) do redis.pcall(i % 2 == 0 and 'DEL' or 'INCR', key) end ${OVERWRITE}`,
  flush: `redis.pcall('FLUSHALL') ${OVERWRITE}`,
}
const STEP_US = 1_000_000
const CONNECT_MS = 1

/** The script source differs each time, because the mesh refuses one that it has killed. */
export function runawayScript(ruin: keyof typeof RUINS, key: string, number: number): string[] {
  return ['EVAL', `${RUINS[ruin]} ${LOOP} -- ${number}`, '1', key, MARKER]
}

/**
 * Simulated time stands still while a script runs, so the node's precise clock must race during a runaway one. Such a script is
 * not started unless another voter really has the data: it would otherwise never end, or be a second loss of a copy.
 */
export function allowRunaways(meshOf: () => DataMesh, dataNode: DataNode): void {
  const { executor, state } = dataNode.node
  const { monotonicUs } = state.ports
  const serve = executor.serve.bind(executor)
  let [isRunning, aheadUs] = [false, 0]
  Object.assign(state.ports, { monotonicUs: () => monotonicUs() + (aheadUs += isRunning ? STEP_US : 0) })
  executor.serve = (session, spec, args, mayBlock) => {
    if (spec.script === undefined || args.text(args.count - 1) !== MARKER)
      return serve(session, spec, args, mayBlock)
    if (!state.scripting.peers!.rollback.isPossible || !hasSuccessor(meshOf(), dataNode))
      return session.writer.error('ERR the runaway script was skipped')
    isRunning = true
    serve(session, spec, args, mayBlock)
    isRunning = false
  }
}

function hasSuccessor(mesh: DataMesh, { mesh: { replication } }: DataNode): boolean {
  const { primary, state } = replication.logWriter.requestBatch!.shard
  return mesh.up.some(({ mesh: other }) => {
    const { self } = other.replication.host.links
    return (
      other.replication !== replication &&
      state.configuration.voters.includes(self) &&
      primary!.isCaughtUp(self)
    )
  })
}

/** Sends a runaway script through this node, alone or in a transaction, and notes the reply. */
export function sendRunaway(mesh: DataMesh, number: number, note: (text: string) => void): void {
  const { rng } = mesh.world
  if (!mesh.isUp(number)) return
  const ruin = (['key', 'keys', 'flush', 'flush'] as const)[rng.below(4)]!
  const isTransaction = rng.chance(0.3)
  const what = `runaway ${isTransaction ? 'transaction' : 'script'} (${ruin}) at ${nameOf(number)}`
  const connection = new LocalConnection(mesh, mesh.addresses[number]!)
  const onKey: OnReply = ({ type, value }) => {
    const key = type === 'error' ? 'none' : String(value)
    const script = runawayScript(ruin, key, mesh.world.nowMs)
    const own = key.includes('{') ? `${key}!` : `{${key}}!`
    const before = isTransaction ? [['MULTI'], ['SET', own, '1'], script, ['DEL', own]] : []
    const onReply: OnReply = (reply) => {
      note(`${what}: ${String(reply.value).slice(0, 40)}`)
      connection.close()
    }
    connection.send([
      ...before.map((args): Command => [args, () => {}]),
      [isTransaction ? ['EXEC'] : script, onReply],
    ])
  }
  note(what)
  mesh.world.at(mesh.world.nowMs + CONNECT_MS, () => {
    if (connection.state === 'open') connection.send([[['RANDOMKEY'], onKey]])
    else connection.close()
  })
}
