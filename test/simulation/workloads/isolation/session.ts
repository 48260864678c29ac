/*
 * Turns plans into the requests of one client, with the SELECT and WATCH that they need, and records what was sent.
 */

import type { Operation } from '../../checkers/history.ts'
import type { ClientOptions } from '../../harness/data-client.ts'
import type { Request } from '../workload.ts'
import type { Attempt, Levels } from './attempt.ts'
import { isExpectedError, type Plan, requestOf } from './plan.ts'

interface Queued {
  readonly request: Request
  readonly onSend?: (operation: Operation) => void
}

export class Session {
  /** The latest plan that was sent. */
  latest: Attempt | undefined
  readonly #levels: Levels
  readonly #onAttempt: (attempt: Attempt) => void
  readonly #selects: Operation[] = []
  /** Requests that depend on the state of the current connection. */
  #queue: Queued[] = []
  readonly #beingSent = new Map<Request, Queued>()
  #database = 0

  constructor(levels: Levels, onAttempt: (attempt: Attempt) => void) {
    this.#levels = levels
    this.#onAttempt = onAttempt
  }

  /** If there is one, the requests behind it ran in a database other than the one that was recorded. */
  get refusedSelect(): Operation | undefined {
    return this.#selects.find(({ reply }) => reply?.type === 'error')
  }

  /** `refill` is called whenever nothing is queued, and must queue something. */
  clientOptions(refill: () => void): Omit<ClientOptions, 'name' | 'addresses' | 'thinkMsMin' | 'thinkMsMax'> {
    return {
      ...this.#levels,
      isExpectedError,
      onConnect: () => {
        this.#queue = []
        this.#database = 0
      },
      next: () => {
        if (this.#queue.length === 0) refill()
        const queued = this.#queue.shift()!
        this.#beingSent.set(queued.request, queued)
        return queued.request
      },
      onSend: (operation) => {
        this.#beingSent.get(operation.args)!.onSend?.(operation)
        this.#beingSent.delete(operation.args)
      },
    }
  }

  /** Queues a request that the checker does not see. */
  queueUnchecked(request: Request): void {
    this.#queue.push({ request: [...request] })
  }

  queue(plan: Plan): void {
    const { database, watched } = plan
    if (database !== this.#database) {
      this.#database = database
      const onSend = (operation: Operation): void => void this.#selects.push(operation)
      this.#queue.push({ request: ['SELECT', String(database)], onSend })
    }
    let watch: Attempt['watch']
    if (watched !== undefined) {
      const reads: Attempt[] = []
      const onSend = (operation: Operation): void => {
        watch = { operation, reads }
      }
      this.#queue.push({ request: ['WATCH', ...watched], onSend })
      for (const key of watched) {
        const read: Plan = { id: plan.id, database, form: 'command', steps: [{ type: 'read', key }] }
        this.#queue.push({ request: requestOf(read), onSend: (sent) => reads.push(this.#record(read, sent)) })
      }
    }
    this.#queue.push({
      request: requestOf(plan),
      onSend: (operation) => this.#record(plan, operation, watch),
    })
  }

  #record(plan: Plan, operation: Operation, watch?: Attempt['watch']): Attempt {
    this.latest = { ...this.#levels, plan, operation, watch }
    this.#onAttempt(this.latest)
    return this.latest
  }
}
