/*
 * A client of one node in the mesh harness. Sends space-separated commands and returns the replies as raw RESP.
 */
import { Args, ReplyWriter, SlabPool } from '../../resp/index.ts'
import { PendingReplies } from '../../resp/pending-replies.ts'
import { Session, type SessionConnection } from '../../src/session/session.ts'
import type { MeshStage, StageNode } from './mesh-stage.ts'

/** Delivers replies in request order, and queues requests while the client is blocked. */
export class StageClient implements SessionConnection {
  readonly session: Session
  unsentBytes = 0
  readonly pendingBytes = 0
  readonly bufferBytes = 0
  readonly isTls: boolean = false
  readonly certificateName: string = ''
  readonly remoteAddress = '127.0.0.1:1'
  readonly localAddress = '127.0.0.1:2'
  readonly descriptor = 8
  readonly isAnswering = false
  readonly #stage: MeshStage
  readonly #node: StageNode
  readonly #pending: PendingReplies
  readonly #requests: Args[] = []
  #isBlocked = false
  #holdsCount = 0
  #isRunning = false

  constructor(stage: MeshStage, node: StageNode) {
    this.#stage = stage
    this.#node = node
    const slabs = new SlabPool()
    const writer = new ReplyWriter(slabs)
    this.#pending = new PendingReplies(writer, slabs)
    this.session = new Session(node.clients.push(this), writer, this, stage.nowMs)
    this.session.isAuthenticated = true
  }

  /** Sends commands without waiting for replies. Each line is split into arguments at spaces. */
  send(...lines: string[]): void {
    for (const line of lines) this.#requests.push(Args.from(...line.split(' ')))
    this.#pump()
  }

  /** Sends commands, waits for all replies and returns them as raw RESP. */
  request(...lines: string[]): string {
    this.send(...lines)
    this.#stage.settle(() => this.hasReply)
    return this.read()
  }

  leave(): void {
    const { clients, router } = this.#node
    clients[clients.indexOf(this)] = undefined
    router.forget(this.session)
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
    this.#stage.deliver(() => this.#pump())
  }
  hold(): void {
    this.#holdsCount++
  }
  release(): void {
    this.#holdsCount--
    this.#stage.deliver(() => this.#pump())
  }
  markDirty(): void {}
  reserveReply(length?: number): number {
    return length === undefined ? this.#pending.open() : this.#pending.open(length)
  }
  distanceFrom(place: number, length: number): number {
    return this.#pending.distanceFrom(place, length)
  }
  fillSpan(place: number, bytes: Buffer, start: number, end: number): void {
    this.fillReply(place, bytes.subarray(start, end))
  }
  fillReply(place: number, reply: Buffer): void {
    this.#pending.fill(place, reply)
  }
  fillPieces(place: number, pieces: readonly Buffer[]): void {
    this.#pending.fillPieces(place, pieces)
  }
  sendShared(output: Buffer): void {
    this.#pending.fill(this.#pending.open(), output)
  }
  replaceReplies(place: number, distances: readonly number[], replies: readonly Buffer[]): void {
    this.#pending.replace(place, distances, replies)
  }
  closeAfterFlush(): void {}
  destroy(): void {
    this.leave()
  }
  listens(): void {}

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
