/* The event bus: order, changes from inside listeners, errors, limits, disposal. */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  CHAINED_EVENTS_COUNT_MAX,
  EventBus,
  type MembershipEvent,
  SUBSCRIBERS_COUNT_MAX,
} from '../../../gossip/events.ts'

test('listeners are called before emit returns, in the order in which they subscribed', () => {
  const bus = new EventBus<number>()
  const received: string[] = []
  bus.subscribe((event) => received.push(`first ${event}`))
  bus.subscribe((event) => received.push(`second ${event}`))
  bus.emit(1)
  bus.emit(2)
  assert.deepEqual(received, ['first 1', 'second 1', 'first 2', 'second 2'])
  assert.equal(bus.counters.emitted, 2)
})

test('a filter selects events, and can narrow their type', () => {
  const bus = new EventBus<MembershipEvent>()
  const dead: string[] = []
  const typed: 'peer_joined'[] = []
  bus.subscribe((event) => dead.push(event.id), { filter: (event) => event.type === 'peer_dead' })
  bus.subscribe((event) => typed.push(event.type), {
    filter: (event: MembershipEvent): event is MembershipEvent<'peer_joined'> => event.type === 'peer_joined',
  })
  bus.emit({ type: 'peer_joined', id: 'a' })
  bus.emit({ type: 'peer_dead', id: 'b' })
  assert.deepEqual(dead, ['b'])
  assert.deepEqual(typed, ['peer_joined'])
})

test('a disposed subscription gets no more events, and disposing it again has no effect', () => {
  const bus = new EventBus<number>()
  const received: number[] = []
  const subscription = bus.subscribe((event) => received.push(event))
  bus.emit(1)
  assert.equal(subscription.isActive, true)
  subscription.dispose()
  subscription.dispose()
  bus.emit(2)
  assert.deepEqual(received, [1])
  assert.equal(subscription.isActive, false)
  assert.equal(bus.subscriberCount, 0)
})

test('a subscription is disposed at the end of its `using` block', () => {
  const bus = new EventBus<number>()
  const received: number[] = []
  {
    using _subscription = bus.subscribe((event) => received.push(event))
    bus.emit(1)
  }
  bus.emit(2)
  assert.deepEqual(received, [1])
})

test('a listener that another one disposes does not get the current event', () => {
  const bus = new EventBus<number>()
  const received: string[] = []
  bus.subscribe(() => victim.dispose())
  const victim = bus.subscribe((event) => received.push(`victim ${event}`))
  bus.subscribe((event) => received.push(`last ${event}`))
  bus.emit(1)
  assert.deepEqual(received, ['last 1'])
})

test('a listener can dispose itself while it is called, and no other is skipped', () => {
  const bus = new EventBus<number>()
  const received: string[] = []
  const once = bus.subscribe((event) => {
    received.push(`once ${event}`)
    once.dispose()
  })
  bus.subscribe((event) => received.push(`always ${event}`))
  bus.emit(1)
  bus.emit(2)
  assert.deepEqual(received, ['once 1', 'always 1', 'always 2'])
})

test('a listener added by another listener starts with the next event', () => {
  const bus = new EventBus<number>()
  const received: number[] = []
  const adder = bus.subscribe(() => {
    adder.dispose()
    bus.subscribe((event) => received.push(event))
  })
  bus.emit(1)
  bus.emit(2)
  assert.deepEqual(received, [2])
})

test('an event emitted by a listener follows the current event, for all listeners', () => {
  const bus = new EventBus<string>()
  const first: string[] = []
  const second: string[] = []
  bus.subscribe((event) => {
    first.push(event)
    if (event === 'cause') bus.emit('effect')
  })
  bus.subscribe((event) => second.push(event))
  bus.emit('cause')
  assert.deepEqual(first, ['cause', 'effect'])
  assert.deepEqual(second, first)
})

test('a throwing listener or filter is reported and counted, and does not stop others', () => {
  const reports: unknown[] = []
  const bus = new EventBus<number>({
    onListenerError: (error, event) => reports.push([String(error), event]),
  })
  const received: number[] = []
  bus.subscribe(() => {
    throw new Error('listener')
  })
  bus.subscribe(() => {}, {
    filter: () => {
      throw new Error('filter')
    },
  })
  bus.subscribe((event) => received.push(event))
  bus.emit(7)
  assert.deepEqual(received, [7])
  assert.deepEqual(reports, [
    ['Error: listener', 7],
    ['Error: filter', 7],
  ])
  assert.equal(bus.counters.listenerErrors, 2)
})

test('an exception in the error handler propagates to the emitter, and the bus still works', () => {
  const bus = new EventBus<number>({
    onListenerError() {
      throw new Error('again')
    },
  })
  bus.subscribe(() => {
    throw new Error('listener')
  })
  assert.throws(() => bus.emit(1), /again/)
  assert.throws(() => bus.emit(2), /again/)
  assert.equal(bus.counters.listenerErrors, 2)
  assert.equal(bus.counters.emitted, 2)
})

test('subscribers beyond the limit are refused with a reason, and disposal frees capacity', () => {
  const bus = new EventBus<number>({ subscribersCountMax: 2 })
  const first = bus.subscribe(() => {})
  bus.subscribe(() => {})
  assert.throws(() => bus.subscribe(() => {}), /more than 2 subscribers/)
  assert.equal(bus.counters.subscribersRefused, 1)
  first.dispose()
  bus.subscribe(() => {})
  assert.equal(bus.subscriberCount, 2)
  assert.equal(SUBSCRIBERS_COUNT_MAX, 1024)
})

test('an infinite event cycle is stopped, and the bus keeps working', () => {
  const bus = new EventBus<number>()
  let isEcho = true
  let receivedCount = 0
  bus.subscribe((event) => {
    receivedCount++
    if (isEcho) bus.emit(event + 1)
  })
  bus.emit(0)
  assert.equal(receivedCount, CHAINED_EVENTS_COUNT_MAX + 1)
  assert.equal(bus.counters.dropped, 1)
  isEcho = false
  bus.emit(0)
  assert.equal(receivedCount, CHAINED_EVENTS_COUNT_MAX + 2)
})
