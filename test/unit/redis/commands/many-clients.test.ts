// Tests that the work for one request does not grow with the number of clients. Work is counted, not timed.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args, ReplyWriter, SlabPool } from '../../../../resp/index.ts'
import { disconnect } from '../../../../src/redis/session/logins.ts'
import { Session } from '../../../../src/redis/session/session.ts'
import { StreamId } from '../../../../src/store/streams/stream-id.ts'
import { FakeConnection } from '../session/session-harness.ts'
import { NodeHarness } from './node-harness.ts'

const CLIENT_COUNT = 200

class Crowd extends NodeHarness {
  /** The clients whose session has been read since this set was cleared. */
  readonly visited = new Set<number>()

  join(...requests: string[]): Session {
    const { clients } = this.node.state
    const id = clients.nextId
    const target = new Session(id, new ReplyWriter(new SlabPool(0)), new FakeConnection(id), this.wallMs)
    const session = new Proxy(target, {
      get: (_, name) => {
        this.visited.add(id)
        const value = Reflect.get(target, name)
        return typeof value === 'function' ? value.bind(target) : value
      },
      set: (_, name, value) => Reflect.set(target, name, value),
    })
    session.isAuthenticated = true
    clients.add(session)
    for (const request of requests) this.send(session, request)
    return session
  }

  send(session: Session, request: string): void {
    this.node.executor.beginTurn(this.wallMs)
    this.node.dispatch.onRequest(session, Args.from(...request.split(' ')))
    this.node.executor.endTurn()
  }

  fields(...names: string[]): number[] {
    const info = this.run('INFO')
    return names.map((name) => Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(info)?.[1]))
  }
}

const COUNTS = ['blocked_clients', 'pubsub_clients', 'watching_clients', 'total_blocking_keys_on_nokey']

test('INFO counts the clients in each state without visiting any', () => {
  const crowd = new Crowd()
  crowd.run('XGROUP', 'CREATE', 's', 'g', '$', 'MKSTREAM')
  const sessions = Array.from({ length: CLIENT_COUNT }, (_, i) => [
    crowd.join('BLPOP jobs 0'),
    crowd.join(`XREADGROUP GROUP g c${i} BLOCK 0 STREAMS s >`),
    crowd.join('SUBSCRIBE a b', 'PSUBSCRIBE c'),
    crowd.join(`WATCH k${i} other`),
  ]).flat()
  crowd.visited.clear()
  assert.deepEqual(crowd.fields(...COUNTS), [2 * CLIENT_COUNT, CLIENT_COUNT, CLIENT_COUNT, 1])
  assert.equal(crowd.visited.size, 0, 'clients visited')

  crowd.run('RPUSH', 'jobs', 'job')
  crowd.send(sessions[2]!, 'RESET')
  crowd.run('SET', 'k0', 'v')
  crowd.send(sessions[7]!, 'UNWATCH')
  assert.deepEqual(crowd.fields(...COUNTS), [2 * CLIENT_COUNT - 1, CLIENT_COUNT - 1, CLIENT_COUNT - 2, 1])
  crowd.run('CLIENT', 'PAUSE', '1000', 'WRITE')
  sessions.push(crowd.join('SET held v'))
  assert.deepEqual(crowd.fields('blocked_clients'), [2 * CLIENT_COUNT])
  for (const session of sessions) disconnect(crowd.node.state, session, false)
  assert.deepEqual(crowd.fields(...COUNTS), [0, 0, 0, 0])
})

test('INFO reports the largest buffers that were seen in the last second', () => {
  const crowd = new Crowd()
  const { connection } = crowd.join()
  for (const [bufferBytes, queuedBytes] of [
    [300, 500],
    [30, 50],
  ]) {
    Object.assign(connection, { bufferBytes, queuedBytes })
    crowd.monotonicUs += 1e6
    crowd.node.onCycle()
    const sizes = crowd.fields('client_recent_max_input_buffer', 'client_recent_max_output_buffer')
    assert.deepEqual(sizes, [bufferBytes, queuedBytes])
  }
})

test('CLIENT KILL ID visits only that client', () => {
  const crowd = new Crowd()
  for (let i = 0; i < CLIENT_COUNT; i++) crowd.join()
  crowd.visited.clear()
  assert.equal(crowd.run('CLIENT', 'KILL', 'ID', '100'), ':1\r\n')
  assert.equal(crowd.visited.size, 1)
})

test('a new stream entry wakes the first consumer of each group, and checks no more than the next', (t) => {
  const crowd = new Crowd()
  const groups = ['first', 'second'].map((group) => {
    crowd.run('XGROUP', 'CREATE', 's', group, '$', 'MKSTREAM')
    return Array.from({ length: CLIENT_COUNT }, (_, i) =>
      crowd.join(`XREADGROUP GROUP ${group} c${i} BLOCK 0 STREAMS s >`),
    )
  })
  const reader = crowd.join('XREAD BLOCK 0 STREAMS s $')
  const compare = t.mock.method(StreamId.prototype, 'compare')
  crowd.run('XADD', 's', '*', 'field', 'value')
  assert.ok(compare.mock.callCount() < CLIENT_COUNT / 4, `${compare.mock.callCount()} comparisons`)
  for (const consumers of groups) {
    assert.equal(consumers[0]!.isBlocked, false)
    assert.ok(consumers.slice(1).every(({ isBlocked }) => isBlocked))
  }
  assert.equal(reader.isBlocked, false)
})

test('a client that starts or stops tracking a prefix does not visit the other prefixes', (t) => {
  const crowd = new Crowd()
  const { tracking } = crowd.node.state
  const keys = t.mock.method(tracking.prefixes, 'keys')
  const [leaving, staying] = ['a:', 'b:'].map((prefix) =>
    crowd.join('HELLO 3', `CLIENT TRACKING on BCAST PREFIX ${prefix}`),
  )
  crowd.send(leaving!, 'CLIENT TRACKING off')
  assert.equal(keys.mock.callCount(), 0)
  crowd.run('SET', 'b:1', 'v')
  tracking.flush()
  assert.match((staying!.connection as FakeConnection).shared.join(''), /invalidate.*b:1/s)
})
