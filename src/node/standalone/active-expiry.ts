/**
 * Runs the expiry cycles for keys and hash fields in short slices, with pauses in which clients are served.
 *
 * A cache in which keys keep expiring spends over 1 % of its time here, so the length of a slice adds to the p99 latency. It is a
 * third of the preceding pause: 0.3 ms, or up to 1 ms if the node is too busy to return in time. At most one slice runs per event loop
 * iteration, so a lagging node spends less on expiry without further throttling.
 */

import { EVENT_EXPIRED } from '../../config/index.ts'
import type { Executor } from '../../redis/commands/execute.ts'
import { expiringFields } from '../../redis/commands/hashes/expired-fields.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { ExpiryCycle } from '../../store/eviction/expiry.ts'

export const EXPIRY_PAUSE_MS = 1
/** A longer pause earns no longer slice. */
const COUNTED_PAUSE_MS_MAX = 3
/** Share of the time that active expiry may take, and what each step of `active-expire-effort` adds, as in Redis. */
const [SHARE, SHARE_STEP] = [0.25, 0.02]

export class ActiveExpiry {
  readonly #state: NodeState
  readonly #executor: Executor
  readonly #fields: ExpiryCycle
  /** `beginCycle` and the first `resume` are called in the same timer callback, and clients must get a turn between slices. */
  #skipsNextResume = false
  #sliceEndMs = 0

  constructor(state: NodeState, executor: Executor) {
    this.#state = state
    this.#executor = executor
    this.#fields = new ExpiryCycle(state.space, state.ports.monotonicUs, expiringFields(executor.call))
    // A primary that may have been replaced would announce the keys that its successor announces too.
    state.expiry.isPostponed = (slot) =>
      (state.notifyFlags & EVENT_EXPIRED) !== 0 && state.router?.mayBeDeposed(slot) === true
  }

  /** While true, call `resume` every EXPIRY_PAUSE_MS. */
  get hasBacklog(): boolean {
    return (this.#state.expiry.isUnfinished || this.#fields.isUnfinished) && this.#isAllowed()
  }

  beginCycle(nowMs: number): void {
    this.#skipsNextResume = true
    if (this.#isAllowed()) this.#runSlice('run', nowMs)
  }

  resume(): void {
    const isDue = !this.#skipsNextResume && this.hasBacklog
    this.#skipsNextResume = false
    if (!isDue) return
    const { ports, tracking } = this.#state
    const nowMs = ports.wallMs()
    this.#executor.beginTurn(nowMs)
    this.#runSlice('resume', nowMs)
    if (tracking.isOn) tracking.flush()
  }

  /** As in Redis, the dataset must not change during CLIENT PAUSE. */
  #isAllowed(): boolean {
    const { isActiveExpireOn, pausedUntilMs, ports } = this.#state
    return isActiveExpireOn && pausedUntilMs <= ports.monotonicUs() / 1000
  }

  #runSlice(step: 'run' | 'resume', nowMs: number): void {
    const { config, expiry, latency, ports, router } = this.#state
    const share = SHARE + SHARE_STEP * (config.number('active-expire-effort') - 1)
    const startUs = ports.monotonicUs()
    const waitedMs = this.hasBacklog ? startUs / 1000 - this.#sliceEndMs : 0
    const pauseMs = Math.min(Math.max(waitedMs, EXPIRY_PAUSE_MS), COUNTED_PAUSE_MS_MAX)
    const sliceUs = (pauseMs * 1000 * share) / (1 - share)
    expiry[step](nowMs, this.#fields.isUnfinished ? sliceUs / 2 : sliceUs)
    if (this.#fields[step](nowMs, startUs + sliceUs - ports.monotonicUs()) > 0) router?.forgetWritten()
    this.#sliceEndMs = ports.monotonicUs() / 1000
    latency.sample('expire-cycle', this.#sliceEndMs - startUs / 1000, nowMs)
  }
}
