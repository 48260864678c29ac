/**
 * Adapts a connection (resp/) to the interface that sessions use. The socket's file descriptor is not accessible, so
 * CLIENT LIST shows a number derived from the connection id.
 */
import type { Connection, OutputLimits } from '../../../resp/index.ts'
import type { ReplyTally } from './reply-tally.ts'
import type { ResponseTimer } from './response-timer.ts'
import type { SessionConnection } from './session.ts'

export interface OutputClasses {
  readonly normal: OutputLimits
  readonly pubsub: OutputLimits
}

type Reason = Parameters<Connection['destroy']>[0]

export class ClientConnection implements SessionConnection {
  readonly connection: Connection
  timer: ResponseTimer | null = null
  tally: ReplyTally | null = null
  readonly #limits: OutputClasses

  constructor(connection: Connection, limits: OutputClasses) {
    this.connection = connection
    this.#limits = limits
    connection.outputLimits = limits.normal
  }

  setListening(isListening: boolean): void {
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
    const placeholder =
      length === undefined ? this.connection.reserveReply() : this.connection.pending.open(length)
    this.tally?.onReserved(placeholder, length === undefined)
    return placeholder
  }
  distanceFrom(placeholder: number, length: number): number {
    return this.connection.pending.distanceFrom(placeholder, length)
  }
  fillReply(placeholder: number, reply: Buffer): void {
    this.tally?.onFilled(placeholder, reply, 0, reply.length)
    this.connection.fillReply(placeholder, reply)
  }
  fillSpan(placeholder: number, bytes: Buffer, start: number, end: number): void {
    this.tally?.onFilled(placeholder, bytes, start, end)
    this.connection.fillReply(placeholder, bytes, start, end)
  }
  sendSpan(placeholder: number, bytes: Buffer, start: number, end: number): boolean {
    if (!this.connection.pending.canWriteThrough(placeholder, end - start)) return false
    this.tally?.onFilled(placeholder, bytes, start, end)
    this.connection.sendReply(placeholder, bytes, start, end)
    return true
  }
  fillChunks(placeholder: number, chunks: readonly Buffer[]): void {
    if (chunks[0] !== undefined) this.tally?.onFilled(placeholder, chunks[0], 0, chunks[0].length)
    if (this.connection.isClosed) return
    this.connection.pending.fillChunks(placeholder, chunks)
    this.connection.markDirty()
  }
  sendShared(output: Buffer): void {
    const { connection } = this
    if (connection.isClosed) return
    if (connection.isReplying) connection.sendAfterReply(output)
    else if (connection.isRunning) connection.writer.raw(output, 0, output.length)
    else connection.fillReply(this.reserveReply(connection.writer.length), output)
  }
  replaceReplies(placeholder: number, distances: readonly number[], replies: readonly Buffer[]): void {
    this.tally?.onReplaced(replies)
    if (!this.connection.isClosed) this.connection.pending.replace(placeholder, distances, replies)
  }
  closeAfterFlush(): void {
    this.connection.closeAfterFlush()
  }
  closeWithReadyReplies(): void {
    this.connection.closeWithReadyReplies()
  }
  destroy(reason: string): void {
    this.connection.destroy(reason as Reason)
  }
  get firstOpenReply(): number {
    return this.connection.pending.firstOpen
  }
  get isReplying(): boolean {
    return this.connection.isReplying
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
  get socketPath(): string | undefined {
    return this.connection.ends.socketPath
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
