/*
 * Finds the writes that need a conflicting request. A write with an unknown outcome can only do harm if something else
 * happens to its keys, and cold keys are unlikely to be chosen again by chance.
 */
import type { Attempt } from './attempt.ts'
import { changesData, type Plan } from './plan.ts'

/** A write that has had no reply for this long is probably stuck at a primary that is being replaced. */
export const OVERDUE_MS = 1500

export class FollowUps {
  /** Writes without a known outcome, and whether each was followed up while it was only overdue. */
  readonly #open = new Map<Attempt, boolean>()
  /** By the ID of a conflicting plan, the plan that it follows. */
  readonly #targets = new Map<string, Plan>()
  readonly #due: Plan[] = []

  onAttempt(attempt: Attempt): void {
    if (attempt.plan.steps.some(changesData)) this.#open.set(attempt, false)
  }

  /** Call with the plan that was made for the result of `take`, so that it is repeated if it is refused. */
  onPlanned(conflicting: Plan, target: Plan): void {
    this.#targets.set(conflicting.id, target)
  }

  /** A write is returned when it is overdue, and again once it is fenced, which is when most guarantees begin. */
  take(nowMs: number): Plan | undefined {
    for (const [attempt, wasFollowed] of this.#open) {
      const { fencedMs, invokedMs, outcome } = attempt.operation
      const target = this.#targets.get(attempt.plan.id)
      if (outcome === 'failed' && target !== undefined) this.#due.push(target)
      if (outcome !== 'open') this.#open.delete(attempt)
      else if (fencedMs !== undefined) {
        this.#open.delete(attempt)
        this.#due.push(attempt.plan)
      } else if (!wasFollowed && nowMs - invokedMs > OVERDUE_MS) {
        this.#open.set(attempt, true)
        this.#due.push(attempt.plan)
      }
    }
    return this.#due.shift()
  }
}
