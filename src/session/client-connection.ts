/**
 * Adapts a connection (resp/) to the interface that sessions use. The socket's file descriptor is not accessible, so
 * CLIENT LIST shows a number derived from the connection id.
 */
import type { Connection, OutputLimits } from '../../resp/index.ts'
import type { AnswerTimer } from './answer-times.ts'
import type { ReplyTally } from './reply-tally.ts'
import type { SessionConnection } from './session.ts'

export interface OutputClasses {
  readonly normal: OutputLimits
  readonly pubsub: OutputLimits
}

type Reason = Parameters<Connection['destroy']>[0]

export class ClientConnection implements SessionConnection {
  readonly connection: Connection
  timer: AnswerTimer | null = null
  tally: ReplyTally | null = null
  readonly #limits: OutputClasses

  constructor(connection: Connection, limits: OutputClasses) {
    this.connection = connection
    this.#limits = limits
    connection.outputLimits = limits.normal
  }

  listens(isListening: boolean): void {
    this.connection.outputLimits = isListening ? this.#limits.pubsub : this.#limits.normal
    this.connection.isIdleExempt = isListening
  }

  block(): void {
    this.connection.block()
  }
  unblock(): void {
    this.connection.unblock()
  }
  hold(): void {
    this.connection.hold()
  }
  release(): void {
    this.connection.release()
  }
  markDirty(): void {
    this.connection.markDirty()
    this.timer?.onDirty()
  }
  reserveReply(length?: number): number {
    const place = length === undefined ? this.connection.reserveReply() : this.connection.pending.open(length)
    this.tally?.onReserved(place, length === undefined)
    return place
  }
  distanceFrom(place: number, length: number): number {
    return this.connection.pending.distanceFrom(place, length)
  }
  fillReply(place: number, reply: Buffer): void {
    this.tally?.onFilled(place, reply, 0, reply.length)
    this.connection.fillReply(place, reply)
  }
  fillSpan(place: number, bytes: Buffer, start: number, end: number): void {
    this.tally?.onFilled(place, bytes, start, end)
    this.connection.fillReply(place, bytes, start, end)
  }
  sendSpan(place: number, bytes: Buffer, start: number, end: number): boolean {
    if (!this.connection.pending.mayPass(place, end - start)) return false
    this.tally?.onFilled(place, bytes, start, end)
    this.connection.sendReply(place, bytes, start, end)
    return true
  }
  fillPieces(place: number, pieces: readonly Buffer[]): void {
    if (pieces[0] !== undefined) this.tally?.onFilled(place, pieces[0], 0, pieces[0].length)
    if (this.connection.isClosed) return
    this.connection.pending.fillPieces(place, pieces)
    this.connection.markDirty()
  }
  sendShared(output: Buffer): void {
    const { connection } = this
    if (connection.isAnswering) connection.sendAfterReply(output)
    else if (connection.isRunning) connection.writer.raw(output, 0, output.length)
    else connection.fillReply(this.reserveReply(connection.writer.length), output)
  }
  replaceReplies(place: number, distances: readonly number[], replies: readonly Buffer[]): void {
    this.tally?.onReplaced(replies)
    if (!this.connection.isClosed) this.connection.pending.replace(place, distances, replies)
  }
  closeAfterFlush(): void {
    this.connection.closeAfterFlush()
  }
  destroy(reason: string): void {
    this.connection.destroy(reason as Reason)
  }
  get isAnswering(): boolean {
    return this.connection.isAnswering
  }
  get queuedBytes(): number {
    return this.connection.queuedBytes
  }
  get unsentBytes(): number {
    return this.connection.unsentBytes
  }
  get pendingBytes(): number {
    return this.connection.pendingBytes
  }
  get bufferBytes(): number {
    return this.connection.bufferBytes
  }
  get remoteAddress(): string {
    return this.connection.ends.remote
  }
  get localAddress(): string {
    return this.connection.ends.local
  }
  get isTls(): boolean {
    return this.connection.ends.isTls === true
  }
  get certificateName(): string {
    return this.connection.ends.certificateName ?? ''
  }
  get descriptor(): number {
    return this.connection.id + 7
  }
}
