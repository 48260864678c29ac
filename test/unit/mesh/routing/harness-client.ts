/*
 * A client of one node in the mesh harness. Sends space-separated commands and returns the replies as raw RESP.
 */
import { Args, ReplyWriter, SlabPool } from '../../../../resp/index.ts'
import { ReplyQueue } from '../../../../resp/reply-queue.ts'
import { Session, type SessionConnection } from '../../../../src/redis/session/session.ts'
import type { HarnessNode } from './harness-node.ts'
import type { MeshHarness } from './mesh-harness.ts'

/** Delivers replies in request order, and queues requests while the client is blocked. */
export class HarnessClient implements SessionConnection {
  readonly session: Session
  unsentBytes = 0
  readonly pendingBytes = 0
  readonly bufferBytes = 0
  readonly isTls: boolean = false
  readonly certificateName: string = ''
  readonly remoteAddress = '127.0.0.1:1'
  readonly localAddress = '127.0.0.1:2'
  readonly descriptor = 8
  readonly isReplying = false
  readonly #harness: MeshHarness
  readonly #node: HarnessNode
  readonly #pending: ReplyQueue
  readonly #requests: Args[] = []
  #isBlocked = false
  #holdsCount = 0
  #isRunning = false

  constructor(harness: MeshHarness, node: HarnessNode) {
    this.#harness = harness
    this.#node = node
    const slabs = new SlabPool()
    const writer = new ReplyWriter(slabs)
    this.#pending = new ReplyQueue(writer, slabs)
    this.session = new Session(node.node.state.clients.nextId, writer, this, harness.nowMs)
    this.session.isAuthenticated = true
    node.node.state.clients.add(this.session)
  }

  /** Sends commands without waiting for replies. Each line is split into arguments at spaces. */
  send(...lines: string[]): void {
    for (const line of lines) this.#requests.push(Args.from(...line.split(' ')))
    this.#pump()
  }

  /** Sends commands, waits for all replies and returns them as raw RESP. */
  request(...lines: string[]): string {
    this.send(...lines)
    this.#harness.settle(() => this.hasReply)
    return this.read()
  }

  disconnect(): void {
    const { node, router } = this.#node
    node.state.clients.remove(this.session)
    router.forget(this.session)
  }

  get isConnected(): boolean {
    return this.#node.node.state.clients.get(this.session.id) !== undefined
  }

  get queuedBytes(): number {
    return this.unsentBytes
  }

  get hasReply(): boolean {
    return this.#requests.length === 0 && !this.#isBlocked && !this.#hasPending()
  }

  read(): string {
    const output = this.#pending.release()
    const text = output.bytes.toString('latin1', 0, output.length)
    output.reset(true)
    return text
  }

  block(): void {
    this.#isBlocked = true
  }
  unblock(): void {
    this.#isBlocked = false
    this.#harness.deliver(() => this.#pump())
  }
  hold(): void {
    this.#holdsCount++
  }
  release(): void {
    this.#holdsCount--
    this.#harness.deliver(() => this.#pump())
  }
  markDirty(): void {}
  reserveReply(length?: number): number {
    return length === undefined ? this.#pending.open() : this.#pending.open(length)
  }
  distanceFrom(placeholder: number, length: number): number {
    return this.#pending.distanceFrom(placeholder, length)
  }
  fillSpan(placeholder: number, bytes: Buffer, start: number, end: number): void {
    this.fillReply(placeholder, bytes.subarray(start, end))
  }
  fillReply(placeholder: number, reply: Buffer): void {
    this.#pending.fill(placeholder, reply)
  }
  fillChunks(placeholder: number, chunks: readonly Buffer[]): void {
    this.#pending.fillChunks(placeholder, chunks)
  }
  sendShared(output: Buffer): void {
    this.#pending.fill(this.#pending.open(), output)
  }
  replaceReplies(placeholder: number, distances: readonly number[], replies: readonly Buffer[]): void {
    this.#pending.replace(placeholder, distances, replies)
  }
  closeAfterFlush(): void {}
  closeWithReadyReplies(): void {
    this.disconnect()
  }
  destroy(): void {
    this.disconnect()
  }
  setListening(): void {}

  #hasPending(): boolean {
    this.#pending.release()
    return this.#pending.count > 0
  }

  #pump(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    while (!this.#isBlocked && this.#holdsCount === 0 && this.#requests.length > 0) {
      this.#node.turn(this.session, this.#requests.shift()!)
    }
    this.#isRunning = false
  }
}
