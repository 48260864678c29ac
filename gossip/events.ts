/**
 * Member liveness events and the event bus that delivers them.
 *
 * The bus is synchronous and calls listeners in subscription order. All listeners see events in the same order, because
 * an event emitted from a listener is queued until the current one has been fully delivered. A listener may subscribe,
 * dispose, emit or throw without affecting other listeners.
 */
import { AssertionFailure } from './assertion.ts'
import type { MemberRecord } from './member.ts'

export type MembershipEventType =
  'peer_joined' | 'peer_alive' | 'peer_suspect' | 'peer_dead' | 'peer_evicted' | 'peer_left' | 'peer_updated'

/** `peer_alive`: a suspect or dead peer is alive again. */
export interface MembershipEvent<Type extends MembershipEventType = MembershipEventType> {
  readonly type: Type
  readonly id: string
  /** The newest record of the member, if known. */
  readonly record?: MemberRecord | undefined
  /** Wall-clock time of the event, for display and logging. */
  readonly wallMs?: number | undefined
}

/** More subscribers than this indicate a leak in the application, so `subscribe` throws. */
export const SUBSCRIBERS_COUNT_MAX = 1024
/** Guards against listeners that emit events in an endless loop. Further events are dropped and counted. */
export const CHAINED_EVENTS_COUNT_MAX = 16_384

export interface Subscription extends Disposable {
  readonly isActive: boolean
  /** No event is delivered after this call, not even the current one. Calling it again does nothing. */
  dispose(): void
}

export interface SubscribeOptions<E> {
  /** Deliver only events for which this returns true. */
  readonly filter?: (event: E) => boolean
}

export interface EventBusOptions<E> {
  readonly subscribersCountMax?: number
  /**
   * Called with errors thrown by a listener or its filter. Errors thrown by this callback propagate to the caller of
   * `emit`.
   */
  readonly onListenerError?: (error: unknown, event: E) => void
}

export class EventBus<E> {
  readonly counters = { emitted: 0, listenerErrors: 0, dropped: 0, subscribersRefused: 0 }
  private readonly subscribersCountMax: number
  private readonly onListenerError: ((error: unknown, event: E) => void) | undefined
  private subscribers: Subscriber<E>[] = []
  private activeCount = 0
  /** Events queued until the current event has been delivered to all listeners. */
  private readonly waiting: E[] = []
  private isDelivering = false

  constructor(options: EventBusOptions<E> = {}) {
    this.subscribersCountMax = options.subscribersCountMax ?? SUBSCRIBERS_COUNT_MAX
    this.onListenerError = options.onListenerError
  }

  get subscriberCount(): number {
    return this.activeCount
  }

  /** Delivers every event whose delivery begins after this call. */
  subscribe<F extends E>(
    listener: (event: F) => void,
    options: { readonly filter: (event: E) => event is F },
  ): Subscription
  subscribe(listener: (event: E) => void, options?: SubscribeOptions<E>): Subscription
  subscribe(listener: (event: E) => void, options: SubscribeOptions<E> = {}): Subscription {
    if (this.activeCount >= this.subscribersCountMax) {
      this.counters.subscribersRefused++
      throw new Error(`more than ${this.subscribersCountMax} subscribers: one is probably never disposed`)
    }
    const subscriber = new Subscriber(listener, options.filter, () => this.removeDisposed())
    // A copy, because `deliver` may be iterating over the current array.
    this.subscribers = [...this.subscribers, subscriber]
    this.activeCount++
    return subscriber
  }

  /** Calls the listeners before it returns; inside a listener the event is queued behind the current one. */
  emit(event: E): void {
    if (this.isDelivering) {
      if (this.waiting.length >= CHAINED_EVENTS_COUNT_MAX) this.counters.dropped++
      else this.waiting.push(event)
      return
    }
    this.isDelivering = true
    try {
      this.deliver(event)
      // The queue never shrinks during this loop, so its size limit also bounds the length of an event chain.
      for (let at = 0; at < this.waiting.length; at++) this.deliver(this.waiting[at]!)
    } finally {
      this.waiting.length = 0
      this.isDelivering = false
    }
  }

  private deliver(event: E): void {
    this.counters.emitted++
    for (const subscriber of this.subscribers) {
      if (!subscriber.isActive) continue
      try {
        if (subscriber.filter === undefined || subscriber.filter(event)) subscriber.listener(event)
      } catch (error) {
        // The listener called back into the library, whose state is now corrupt.
        if (error instanceof AssertionFailure) throw error
        this.counters.listenerErrors++
        this.onListenerError?.(error, event)
      }
    }
  }

  private removeDisposed(): void {
    this.subscribers = this.subscribers.filter((one) => one.isActive)
    this.activeCount = this.subscribers.length
  }
}

class Subscriber<E> implements Subscription {
  readonly listener: (event: E) => void
  readonly filter: ((event: E) => boolean) | undefined
  isActive = true
  private readonly onDispose: () => void

  constructor(
    listener: (event: E) => void,
    filter: ((event: E) => boolean) | undefined,
    onDispose: () => void,
  ) {
    this.listener = listener
    this.filter = filter
    this.onDispose = onDispose
  }

  dispose(): void {
    if (!this.isActive) return
    this.isActive = false
    this.onDispose()
  }

  [Symbol.dispose](): void {
    this.dispose()
  }
}
