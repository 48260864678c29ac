/*
 * Records the history of a local-reads run. It also watches the roles and clocks of the data nodes, because they
 * determine which guarantees apply to a read.
 */
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import type { Reply } from '../../../support/reply.ts'
import { recordReply } from '../../checkers/history.ts'
import type { CheckedOperation, Delivery } from '../../checkers/local-reads-checker.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import { type Request, TAGS, TTL_MS_MAX, tagOf } from './requests.ts'

const SLOTS = TAGS.map((tag) => slotOf(Buffer.from(tag), 0, tag.length))
const NEVER = Number.NEGATIVE_INFINITY

type Origin = Pick<CheckedOperation, 'client' | 'node' | 'session'> & { readonly isQuorum?: boolean }

export class Recorder {
  readonly history: CheckedOperation[] = []
  readonly deliveries: Delivery[] = []
  readonly wallMs: () => number
  readonly #mesh: DataMesh
  readonly #boundMs: number
  /** When each data node was last the primary of each tag. */
  readonly #lastPrimaryMs: number[][] = []
  #lastShardedMs = NEVER
  #lastSlowClockMs = NEVER

  constructor(mesh: DataMesh, boundMs: number) {
    this.#mesh = mesh
    this.#boundMs = boundMs
    this.wallMs = mesh.world.portsFor('correct clock').wallMs
    mesh.world.afterStep = () => this.#sample()
  }

  begin({ client, isQuorum, node, session }: Origin, request: Request): CheckedOperation {
    const operation: CheckedOperation = {
      client,
      node,
      session,
      request,
      args: request.args[0] === 'EVAL' ? ['EVAL', ...request.args.slice(3)] : request.args,
      key: request.keys[0]!,
      isWrite: request.isWrite,
      isOrdered: request.isWrite || isQuorum === true,
      invokedMs: this.#mesh.world.nowMs,
      invokedWallMs: this.wallMs(),
      returnedMs: Number.POSITIVE_INFINITY,
      outcome: 'open',
      reply: undefined,
      mayBeFromOwnCopy: false,
      mayBeSharded: false,
      mayExpireLate: false,
    }
    this.history.push(operation)
    return operation
  }

  end(operation: CheckedOperation, reply: Reply): void {
    const { invokedMs, isOrdered, node, request } = operation
    this.#sample()
    recordReply(operation, reply, this.#mesh.world.nowMs)
    const lastPrimaryMs = this.#lastPrimaryMs[this.#mesh.addresses.indexOf(node)]
    const wasPrimaryOf = (key: string): boolean => lastPrimaryMs![TAGS.indexOf(tagOf(key))]! >= invokedMs
    operation.mayBeFromOwnCopy = !isOrdered && lastPrimaryMs !== undefined && request.keys.some(wasPrimaryOf)
    operation.mayBeSharded = this.#lastShardedMs >= invokedMs - this.#boundMs
    operation.mayExpireLate = this.#lastSlowClockMs >= invokedMs - Math.max(this.#boundMs, TTL_MS_MAX)
  }

  #sample(): void {
    const { nodes, world } = this.#mesh
    const { nowMs } = world
    for (let number = 0; number < nodes.length; number++) {
      const node = nodes[number]
      if (node === undefined) continue
      const { isSinglePrimary, roles } = node.mesh.roles
      this.#lastPrimaryMs[number] ??= SLOTS.map(() => NEVER)
      for (let at = 0; at < SLOTS.length; at++) {
        if (roles[SLOTS[at]!] !== SERVING) continue
        this.#lastPrimaryMs[number]![at] = nowMs
        if (!isSinglePrimary) this.#lastShardedMs = nowMs
        if (world.hostAt(node.address)!.skewMs(nowMs) < 0) this.#lastSlowClockMs = nowMs
      }
    }
  }
}
