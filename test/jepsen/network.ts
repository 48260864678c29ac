/*
 * Partitions and delays the links between the nodes with MESH CHAOS, which needs no privileges.
 *
 * Each node enforces its own faults, so it forgets them when it restarts, and cannot be told of a change while it is
 * paused. This class therefore holds the desired state, and keeps sending it to each process until that has accepted it.
 * Both ends enforce a cut, so it stays in effect while one of them restarts.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChildServer } from '../support/child-server.ts'
import type { MeshMember } from '../support/mesh-processes.ts'
import { ask } from './nodes.ts'

/** No node of one side can exchange messages directly with a node of the other. */
export type Cut = readonly [readonly string[], readonly string[]]

export interface NetworkState {
  readonly cut: Cut | undefined
  /** Each message is delayed by between half of this and all of it. */
  readonly delayMs: number
}

const POLL_INTERVAL_MS = 25
const RETRY_INTERVAL_MS = 200
const REPLY_TIMEOUT_MS = 30_000

export class Network implements NetworkState {
  cut: Cut | undefined
  delayMs = 0
  #isClosed = false

  constructor(members: readonly MeshMember[]) {
    for (const member of members) void this.#keepConfigured(member)
  }

  close(): void {
    this.#isClosed = true
  }

  async #keepConfigured(member: MeshMember): Promise<void> {
    let accepted: { readonly server: ChildServer; readonly text: string } | undefined
    while (!this.#isClosed) {
      const { name, server } = member
      const commands = chaosCommandsOf(name, this)
      const text = commands.join()
      if (accepted?.server !== server || accepted.text !== text) {
        const replies = await ask(server, commands, REPLY_TIMEOUT_MS)
        // A node refuses to cut the link to a peer that it has removed, or has not met yet.
        const isAccepted = replies.filter(({ value }) => value === 'OK').length === commands.length
        accepted = isAccepted ? { server, text } : undefined
      }
      await sleep(accepted === undefined ? RETRY_INTERVAL_MS : POLL_INTERVAL_MS)
    }
  }
}

/** The commands that replace the faults of a node. */
export function chaosCommandsOf(name: string, { cut, delayMs }: NetworkState): string[][] {
  const [one, other] = cut ?? [[], []]
  const unreachable = one.includes(name) ? other : other.includes(name) ? one : []
  return [
    ['CLEAR'],
    ...(delayMs > 0 ? [['DELAY', String(delayMs / 2), String(delayMs)]] : []),
    // One command for each peer, so that an unknown one does not keep the other links intact.
    ...unreachable.map((peer) => ['PARTITION', peer]),
  ].map((args) => ['MESH', 'CHAOS', ...args])
}

/** `names` begins with the victim. The other nodes relay the traffic of a single link that is cut. */
export function cutOf(kind: 'isolate' | 'halves' | 'cut-link', names: readonly string[]): Cut {
  const size = kind === 'halves' ? Math.floor(names.length / 2) : 1
  return [names.slice(0, size), names.slice(size, kind === 'cut-link' ? 2 : undefined)]
}
