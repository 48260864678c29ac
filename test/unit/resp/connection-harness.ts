/*
 * Connections without sockets, with a handler that knows a few made-up commands.
 */
import {
  Args,
  ClientMemory,
  type CloseReason,
  Connection,
  defaultConnectionLimits,
  newConnectionStats,
  RequestScan,
  type Sink,
  SlabPool,
  TurnQueue,
} from '../../../resp/index.ts'

class FakeSink implements Sink {
  readonly remote = '127.0.0.1:50000'
  readonly local = '127.0.0.1:6379'
  sent: string[] = []
  isTaking = true
  queued = 0
  isPaused = false
  end: 'open' | 'closed' | 'destroyed' = 'open'
  write(bytes: Buffer, length: number): number {
    this.sent.push(bytes.toString('latin1', 0, length))
    if (!this.isTaking) this.queued += length
    return this.queued
  }
  pauseReading(): void {
    this.isPaused = true
  }
  resumeReading(): void {
    this.isPaused = false
  }
  close(): void {
    this.end = 'closed'
  }
  destroy(): void {
    this.end = 'destroyed'
  }
}

/** With `keeps`, output may be delayed until `moments.pass()` is called. */
export function createHarness({ keeps = false, memory = new ClientMemory(), hasDeferredWork = false } = {}) {
  let wakes = 0
  const moments = {
    requests: 0,
    pass() {
      moments.requests = 0
      turns.onCorkTimeout()
    },
  }
  const turns: TurnQueue<Connection> = new TurnQueue(
    () => wakes++,
    keeps ? () => void moments.requests++ : null,
  )
  const limits = defaultConnectionLimits()
  const stats = newConnectionStats()
  let clockMs = 1000
  const clock = { nowMs: () => clockMs }
  const context = {
    args: new Args(),
    scan: new RequestScan(),
    slabs: new SlabPool(),
    limits,
    stats,
    memory,
    turns,
    clock,
    hasDeferredWork: () => hasDeferredWork,
  }
  let nextId = 1
  const join = () => {
    const sink = new FakeSink()
    const places: number[] = []
    const closed: CloseReason[] = []
    const handler = {
      isAuthenticated: true,
      isNoEvict: false,
      transactionBytes: 0,
      estimateReplyBytes: (args: Args) => (args.is(0, 'BIG') ? Number(args.text(1)) : 0),
      onRequest(args: Args) {
        if (args.is(0, 'PING')) connection.writer.pong()
        else if (args.is(0, 'ECHO')) connection.writer.bulk(args.bytes, args.starts[1]!, args.ends[1]!)
        else if (args.is(0, 'BIG')) connection.writer.bulkBuffer(Buffer.alloc(Number(args.text(1)), 120))
        else if (args.is(0, 'QUEUE')) handler.transactionBytes += args.length(1)
        else if (args.is(0, 'EXEC')) handler.transactionBytes = 0
        else if (args.is(0, 'SLOW')) clockMs++
        else if (args.is(0, 'BLOCK')) connection.block()
        else if (args.is(0, 'LATE')) places.push(connection.reserveReply())
        else if (args.is(0, 'QUIT')) {
          connection.writer.ok()
          connection.closeAfterFlush()
        } else if (args.is(0, 'THROW')) {
          connection.writer.array(5)
          throw new Error('on purpose')
        }
      },
      onClose: (reason: CloseReason) => void closed.push(reason),
    }
    const connection = new Connection(nextId++, context, sink, 1000, () => handler)
    const say = (text: string, nowMs = 1000) => {
      connection.onChunk(Buffer.from(text, 'latin1'), nowMs)
      turns.flush()
    }
    /** Delivers a read as the server does, without ending the event loop iteration. */
    const read = (text: string) =>
      connection.onChunk(Buffer.from(text, 'latin1'), 1000, text.length, turns.noteSender(connection))
    return { connection, sink, places, closed, handler, say, read, received: () => sink.sent.join('') }
  }
  /** Runs turns until no connection waits; returns the ids in the order in which they were served. */
  const runTurns = () => {
    const served: number[] = []
    while (wakes > 0) {
      wakes--
      const connection = turns.onWake()
      connection?.onTurn(clockMs)
      if (connection) served.push(connection.id)
      turns.flush()
    }
    return served
  }
  return { wakeCount: () => wakes, turns, limits, stats, join, moments, runTurns }
}
