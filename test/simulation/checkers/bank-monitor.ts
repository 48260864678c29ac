/*
 * Checks the bank invariants after every simulation event. Reads the accounts directly from the store of each node that
 * could serve them: the primary, and any replica that would serve a READONLY client locally.
 */
import { Args } from '../../../resp/index.ts'
import { SERVING } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { Call } from '../../../src/redis/commands/call.ts'
import { commandTableOf } from '../../../src/redis/commands/command-table.ts'
import { createInternalSession } from '../../../src/redis/session/internal-session.ts'
import { type Reply, ReplyParser } from '../../support/reply.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import { type Accounts, checkBalances } from '../workloads/bank-accounts.ts'

const session = createInternalSession()

/** Runs read commands directly on a node's store, bypassing the router. */
export function readStore({ node }: DataNode, commands: readonly Args[]): Reply[] {
  const table = commandTableOf(node.executor.call)
  const call = new Call(node.state, node.space, node.effects, session, table.specs[0]!, table)
  for (const args of commands) {
    call.args = args
    call.spec = table.find(args)!
    call.spec.handler(call)
  }
  const parser = new ReplyParser()
  parser.feed(Buffer.from(session.writer.detach()))
  session.writer.reset(true)
  return commands.map(() => parser.next()!)
}

export class BankMonitor {
  /** The first invariant violation that a client could have observed. */
  violation: string | undefined
  readonly checks = { primary: 0, replica: 0 }
  readonly #mesh: DataMesh
  readonly #prefix: string
  readonly #slots: readonly number[]
  readonly #reads: readonly Args[]
  /** The digest of the accounts at the last check of each node. */
  readonly #checked = new WeakMap<DataNode, number>()
  /** A quorum has committed the opening of the accounts, but a replica among these may still be waiting for it. */
  readonly #unopened: Set<DataNode>

  constructor(mesh: DataMesh, { keys, prefix, reads }: Accounts) {
    const { groups } = mesh.up[0]!.node.space
    this.#mesh = mesh
    this.#prefix = prefix
    this.#slots = [...new Set(keys.map((key) => groups.slotOf(Buffer.from(key), 0, key.length)))]
    this.#reads = reads.map((command) => Args.from(...command.split(' ')))
    this.#unopened = new Set(mesh.up)
  }

  check(): void {
    for (const node of this.#mesh.nodes) if (node !== undefined) this.#checkNode(node)
  }

  #checkNode(node: DataNode): void {
    let digest = 0
    for (const slot of this.#slots) digest ^= node.node.space.digest.sums[slot << 1]!
    if (this.#checked.get(node) === digest) return
    const { roles } = node.mesh
    const role = this.#slots.every((slot) => roles.roles[slot] === SERVING) ? 'primary' : 'replica'
    if (
      role === 'replica' &&
      !this.#slots.every((slot) => node.mesh.replication.replicaView.isReadable(slot))
    )
      return
    this.#checked.set(node, digest)
    this.checks[role]++
    const replies = readStore(node, this.#reads)
    const isEmpty = replies.every(({ value }) => value.length === 0 || value === '0')
    if (role === 'replica' && isEmpty && this.#unopened.has(node)) return
    this.#unopened.delete(node)
    const problem = checkBalances(replies)
    if (problem === undefined) return
    this.violation ??= `at ${this.#mesh.world.nowMs.toFixed(1)} the ${role} ${node.name} shows half in ${this.#prefix} ${problem}`
  }
}
