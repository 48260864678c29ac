/*
 * Checks I8 in every simulation: no forced election is won while a quorum of the old voters runs, unless the operator or
 * `forget-after` has forgotten those very members. A frozen or leaving process counts as running.
 */
import { compareStamps } from '../../../src/raft/descriptor.ts'
import { type Member, nodeOf } from '../../../src/raft/member.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import type { DataNode } from '../harness/data-node.ts'

export class ElectionOracle {
  readonly #nodes: readonly (DataNode | undefined)[]
  readonly #onFault: (fault: string) => void
  /** The voters and learners that a node knew of when it was told to forget their node. */
  readonly #forgotten = new Set<Member>()

  constructor(nodes: readonly (DataNode | undefined)[], onFault: (fault: string) => void) {
    this.#nodes = nodes
    this.#onFault = onFault
  }

  get hasForgotten(): boolean {
    return this.#forgotten.size > 0
  }

  /** The member may not know that yet. */
  isForgotten({ mesh }: DataNode): boolean {
    return this.#forgotten.has(mesh.replication.host.links.self)
  }

  watch(node: DataNode): void {
    const { replication, members } = node.mesh
    const forget = members.forget.bind(members)
    members.forget = (...args) => {
      for (const member of replication.host.shards.members)
        if (nodeOf(member) === args[0]) this.#forgotten.add(member)
      return forget(...args)
    }
    let wonCount = 0
    Object.defineProperty(replication.host.counters, 'forcedElectionsWon', {
      get: () => wonCount,
      set: (count: number) => {
        wonCount = count
        this.#checkElectionAt(node)
      },
    })
  }

  #checkElectionAt({ mesh, name }: DataNode): void {
    const { descriptor } = [...mesh.replication.host.table.shards].find(
      (shard) => shard.hasWonForcedElection,
    )!
    const hosts = this.#nodes.flatMap((node) => node?.mesh.replication.host ?? [])
    const newest = hosts
      .flatMap(({ table }) => table.shardWithId(descriptor.id)?.state.configuration ?? [])
      .sort(compareStamps)
      .at(-1)!
    const isRunning = (voter: Member): boolean =>
      !this.#forgotten.has(voter) && hosts.some(({ links }) => links.self === voter)
    if (hasQuorum(newest, isRunning))
      this.#onFault(`I8: ${name} has won a forced election while a quorum of ${newest.voters} is running`)
  }
}
