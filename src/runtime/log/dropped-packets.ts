/**
 * Logs a per-minute summary of dropped gossip packets, if there are any. The breakdown by reason distinguishes an
 * attack from a mismatched secret or a network that duplicates packets.
 */
import { type OperatorLog, pluralize } from './operator-log.ts'

/** Counts by reason since process start. */
export type DropCounts = Readonly<Record<string, number>>

const REPORT_INTERVAL_MS = 60_000

const REASONS: Readonly<Record<string, string>> = {
  disallowed: 'from other machines, and this node has no mesh-secret',
  undecryptable: 'encrypted with a different mesh-secret, or corrupt',
  unencrypted: 'unencrypted, so from a node without a mesh-secret',
  label: 'from a mesh with a different name, placement or key-groups',
  replayed: 'duplicates: repeated by the network, or replayed by an attacker',
  stale: 'too old: delayed, or replayed',
  rate: 'over the per-sender rate limit',
  magic: 'not gossip packets',
  header: 'not gossip packets',
  decode: 'not gossip packets',
  oversize: 'too long',
}
/**
 * Expected even in a healthy mesh: packets that a node sent to itself ('self'), and excess packets in a burst
 * ('budget'), whose content later gossip repeats.
 */
const ROUTINE: ReadonlySet<string> = new Set(['self', 'budget'])

export const DROP_REASONS: readonly string[] = [...Object.keys(REASONS), ...ROUTINE]

export class DroppedPackets {
  readonly #operatorLog: OperatorLog
  #previousCounts: DropCounts = {}
  #dueMs = Number.NEGATIVE_INFINITY

  constructor(operatorLog: OperatorLog) {
    this.#operatorLog = operatorLog
  }

  onTick(countsNow: () => DropCounts, nowMs: number): void {
    if (nowMs < this.#dueMs) return
    this.#dueMs = nowMs + REPORT_INTERVAL_MS
    const counts = { ...countsNow() }
    const byText = new Map<string, number>()
    const fields: Record<string, number> = {}
    let total = 0
    for (const [reason, count] of Object.entries(counts)) {
      const delta = count - (this.#previousCounts[reason] ?? 0)
      if (delta === 0 || ROUTINE.has(reason)) continue
      const text = REASONS[reason] ?? reason
      byText.set(text, (byText.get(text) ?? 0) + delta)
      fields[reason] = delta
      total += delta
    }
    this.#previousCounts = counts
    if (total === 0) return
    const parts = [...byText].sort(([, a], [, b]) => b - a).map(([text, count]) => `${count} ${text}`)
    const message = `${pluralize(total, 'packet')} of gossip dropped in the last minute: ${parts.join('; ')}`
    this.#operatorLog.report('warning', 'packets-dropped', message, fields)
  }
}
