/**
 * Checkup [Rule]: collects what `hypercache doctor` judges. In several rounds all nodes send each other probes and read their
 * clocks; then each reports its facts. The first round only finds the nodes that know probes: others would log them as noise.
 */
import type { OutputOf } from './agent-requests.ts'
import { type Management, outputOf, type Reply } from './management.ts'
import { membersOf } from './overview.ts'
import type { Member } from './reports.ts'

export interface ClockReading {
  /** Ahead of the clock of this node. */
  readonly offsetMs: number
  /** Half of the round trip: the offset may be wrong by this much. */
  readonly errorMs: number
}

export interface Examined extends Member {
  readonly facts: OutputOf<'facts'>
  readonly clock: ClockReading
}

export interface Checkup {
  readonly examined: readonly Examined[]
  readonly silent: readonly Member[]
  readonly unsupported: readonly Member[]
}

const PROBE_ROUNDS = 3
const PAUSE_MS = 100

export function checkUp(management: Management, done: (checkup: Checkup) => void): void {
  const { clock, node } = management
  const members = membersOf(node.mesh)
  const startedMs = clock.monotonicMs()
  const clocks = new Map<string, ClockReading>()
  const collect = (): void =>
    management.requestAll(members, 'facts', { withinMs: clock.monotonicMs() - startedMs }, (replies) => {
      const checkup = { examined: [] as Examined[], silent: [] as Member[], unsupported: [] as Member[] }
      for (const member of members) {
        const [facts, reading] = [replies.get(member.id)!, clocks.get(member.id)]
        if (typeof facts === 'string') checkup[facts].push(member)
        else if (reading === undefined) checkup.silent.push(member)
        else checkup.examined.push({ ...member, facts, clock: reading })
      }
      done(checkup)
    })
  const probe = (round: number): void => {
    if (round > PROBE_ROUNDS) return collect()
    const sentMs = clock.monotonicMs()
    const onReply = (id: string, reply: Reply<'probe'>): void => {
      const wallMs = outputOf(reply)?.wallMs
      const errorMs = (clock.monotonicMs() - sentMs) / 2
      // A node that misses a round may have sent no probes, and must not be taken for one without UDP.
      if (wallMs === undefined) clocks.delete(id)
      else if (round === 0 || errorMs < clocks.get(id)!.errorMs)
        clocks.set(id, { offsetMs: wallMs - (clock.wallMs() - errorMs), errorMs })
    }
    const targets = members.filter(({ id }) => round === 0 || clocks.has(id))
    const next = (): void => clock.after(PAUSE_MS, () => probe(round + 1))
    management.requestAll(targets, 'probe', { ids: [...clocks.keys()] }, next, onReply)
  }
  probe(0)
}
