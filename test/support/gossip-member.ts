/*
 * Runs one gossip member as a separate process: `gossip-member.ts ID [SEED...]`.
 *
 * It prints each membership event as a line of JSON, which is all that a test can observe. It exits when stdin closes,
 * so it never outlives the test.
 */
import { type GossipEvent, PEKKO_DEFAULTS, startMembership } from '../../gossip/index.ts'

const [id = '', ...seeds] = process.argv.slice(2)

function emit(fields: Readonly<Record<string, unknown>>): void {
  process.stdout.write(`${JSON.stringify(fields)}\n`)
}

/** Reduces an event to its type and the member it concerns. */
function recordOf(event: GossipEvent): Record<string, unknown> {
  if ('member' in event) return { type: event.type, id: event.member.id, generation: event.member.generation }
  if ('record' in event && event.record !== undefined) {
    const { id, generation, incarnation } = event.record
    return { type: event.type, id, generation, incarnation }
  }
  return { type: event.type }
}

const running = await startMembership({
  id,
  cluster: 'processes',
  host: '127.0.0.1',
  port: 0,
  seeds,
  // Too aggressive for a real network, but a suspected process still has 1.5 seconds to respond.
  swim: { probeIntervalMs: 500, pingTimeoutMs: 250, gossipIntervalMs: 100, suspicionMult: 3 },
  splitBrain: { ...PEKKO_DEFAULTS, stableAfterMs: 3000 },
  timings: { tickMs: 250 },
  onEvent: (event) => emit(recordOf(event)),
})
const { self } = running.membership
emit({ type: 'listening', id, generation: self.generation, address: running.address })

process.stdin.on('data', () => void running.leave().then(() => process.exit(0)))
process.stdin.on('end', () => process.exit(0))
