/*
 * Everything that has happened in a run: transactions, faults and problems, on one monotonic clock.
 */
import { createWriteStream } from 'node:fs'
import { pipeline } from 'node:stream/promises'
import type { Operation } from '../simulation/checkers/history.ts'
import type { Attempt } from '../simulation/workloads/isolation/attempt.ts'
import { changesData, describePlan } from '../simulation/workloads/isolation/plan.ts'
import { show } from '../support/reply.ts'
import type { FaultKind, Track } from './schedule.ts'

/** `aborted` is a MULTI whose watched keys have changed. Unlike `failed`, that is normal in a healthy mesh. */
export const OUTCOMES = ['committed', 'aborted', 'failed', 'unknown'] as const
export type Outcome = (typeof OUTCOMES)[number]

export interface Fault {
  readonly track: Track
  readonly kind: FaultKind
  readonly target: string
  readonly startMs: number
  readonly endMs: number
}

export class History {
  /** The transactions that were sent during the faults and the recovery. */
  readonly attempts: Attempt[] = []
  readonly finalReads: Attempt[] = []
  readonly faults: Fault[] = []
  /** Failures other than anomalies, such as a node that has died. */
  readonly problems: string[] = []
  /** When the client stopped waiting, for each request whose outcome is unknown. */
  readonly abandonedMs = new Map<Operation, number>()
  readonly #originMs = performance.now()
  readonly #wallOriginMs = Date.now()
  readonly #print: (line: string) => void
  readonly #problem = new AbortController()

  constructor(print: (line: string) => void = () => {}) {
    this.#print = print
  }

  get nowMs(): number {
    return performance.now() - this.#originMs
  }

  /** Aborted by the first problem. */
  get problemSignal(): AbortSignal {
    return this.#problem.signal
  }

  log(line: string): void {
    this.#print(`${(this.nowMs / 1000).toFixed(1).padStart(7)} s  ${line}`)
  }

  addProblem(problem: string): void {
    this.problems.push(problem)
    this.log(`problem: ${problem.split('\n')[0]}`)
    this.#problem.abort()
  }

  addError(error: unknown): void {
    this.addProblem(error instanceof Error ? error.message : String(error))
  }

  /** The fault lasts as long as `run`. */
  async recordFault(fault: Omit<Fault, 'startMs' | 'endMs'>, run: () => Promise<void>): Promise<void> {
    const startMs = this.nowMs
    this.log(`${fault.kind} ${fault.target}`)
    try {
      await run()
    } finally {
      this.faults.push({ ...fault, startMs, endMs: this.nowMs })
    }
  }

  endMsOf(operation: Operation): number {
    return this.abandonedMs.get(operation) ?? operation.returnedMs
  }

  /** Writes one line of JSON for each transaction and each fault, in the order in which they began. */
  async write(file: string): Promise<void> {
    await pipeline(this.#lines(), createWriteStream(file))
  }

  *#lines(): Generator<string> {
    const startMsOf = (event: Attempt | Fault): number =>
      'operation' in event ? event.operation.invokedMs : event.startMs
    const events = [...this.attempts, ...this.finalReads, ...this.faults]
    for (const event of events.sort((a, b) => startMsOf(a) - startMsOf(b))) {
      // As in the nodes' logs.
      const time = Math.round(this.#wallOriginMs + startMsOf(event))
      const record = 'operation' in event ? this.#recordOf(event) : { type: 'fault', ...event }
      yield `${JSON.stringify({ time, ...record }, roundTimes)}\n`
    }
  }

  #recordOf(attempt: Attempt): object {
    const { operation, plan, readLevel } = attempt
    const { client, fencedMs, invokedMs, node, reply } = operation
    return {
      type: 'transaction',
      id: plan.id,
      client,
      node,
      startMs: invokedMs,
      endMs: this.endMsOf(operation),
      fencedMs,
      outcome: outcomeOf(attempt),
      request: describePlan(plan),
      reply: reply && show(reply, Number.POSITIVE_INFINITY),
      areReadsChecked: readLevel !== 'one',
    }
  }
}

export function outcomeOf({ operation: { outcome, reply } }: Attempt): Outcome {
  if (outcome === 'open') return 'unknown'
  if (outcome === 'failed') return 'failed'
  return reply!.type === 'nil-array' ? 'aborted' : 'committed'
}

export function isCommittedWrite(attempt: Attempt): boolean {
  return outcomeOf(attempt) === 'committed' && attempt.plan.steps.some(changesData)
}

/** To the precision with which anomalies are reported, so that a search for a time finds its line. */
function roundTimes(_key: string, value: unknown): unknown {
  return typeof value === 'number' ? Number(value.toFixed(1)) : value
}
