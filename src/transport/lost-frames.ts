/**
 * Lost frames [Machine]: finds out what happened to asks without a reply: one inquiry about all of
 * them, and the peer's reply to it.
 *
 *   ask --x                 ask --> served --> reply --x           ask --> still being served
 *   inquiry --> "never came"        inquiry --> the same reply again         inquiry --> nothing about it
 *
 * Frames of a link arrive in the order in which they were sent. So an ask that has not arrived before its inquiry never will:
 * it was not executed, and the caller may send it again. Nothing is executed twice, and a peer that is merely slow gets a few
 * bytes instead of all requests again. Only one inquiry is under way at a time. The wait between inquiries doubles each time,
 * until one is answered. A stream loses no frames by itself: fault-injection.ts drops them, and a bug could.
 */
import { Buffer } from 'node:buffer'
import type { Asks } from './asks.ts'
import type { LinkContext } from './link-context.ts'
import type { Answered, Outcome } from './link-ports.ts'
import { ReplyMemory } from './reply-memory.ts'
import { inquiryCountMax, type VerbRow, verbs } from './verbs.ts'

/** The next inquiry follows after this many times `inquiryMs`; the factor doubles up to the maximum. */
const FIRST_WAITS = 1
const WAITS_MAX = 8
/** An ask is inquired about only after this many times the usual reply time: a slow reply is not a lost one. */
const USUAL_TIMES = 4
const NUMBER_BYTES = 4

/** What an inquiry needs of its link: open asks, owed replies, and ways to send frames. */
export interface Inquirer {
  readonly answerMs: number
  readonly asks: Asks
  readonly owed: ReadonlySet<number>
  readonly context: LinkContext
  askAnyway(
    verb: VerbRow,
    fields: readonly unknown[],
    deadlineMs: number,
    answered: Answered,
    body: Buffer,
  ): number
  failOpen(correlation: number, detail: string): void
  lose(correlation: number): void
  put(
    verb: VerbRow,
    correlation: number,
    fields: readonly unknown[],
    body: Buffer,
    start: number,
    end: number,
  ): void
  putEncoded(header: Uint8Array, body: Buffer, start: number, end: number): void
}

export class Inquiries {
  /** The peer supports inquiries too. */
  isOn = false
  readonly memory = new ReplyMemory()
  readonly #exchange: Inquirer
  #correlation = 0
  #waits = FIRST_WAITS
  #dueMs = 0

  constructor(exchange: Inquirer) {
    this.#exchange = exchange
  }

  /** Remembers a reply that was just sent. */
  keep(correlation: number, header: Uint8Array, body: Buffer, start: number, end: number): void {
    if (!this.isOn) return
    this.memory.keep(correlation, header, body, start, end, this.#exchange.context.ports.monotonicMs())
  }

  /** `isBusy`: the peer has reported that it is busy, which explains missing replies. */
  onTick(nowMs: number, isBusy: boolean): void {
    this.memory.onTick(nowMs)
    const { answerMs, asks, context } = this.#exchange
    if (!this.isOn || isBusy || asks.count === 0 || nowMs < this.#dueMs) return
    const { inquiryMs } = context.limits
    // The previous inquiry was lost or is late: at most one is valid at a time.
    asks.take(this.#correlation)
    const numbers = asks.sentBefore(nowMs - Math.max(inquiryMs, USUAL_TIMES * answerMs), inquiryCountMax)
    if (numbers.length === 0) return
    const body = Buffer.allocUnsafe(NUMBER_BYTES * numbers.length)
    for (const [at, number] of numbers.entries()) body.writeUInt32LE(number, NUMBER_BYTES * at)
    context.counters.inquiries++
    this.#dueMs = nowMs + inquiryMs * this.#waits
    this.#waits = Math.min(WAITS_MAX, 2 * this.#waits)
    this.#correlation = this.#exchange.askAnyway(
      verbs.inquiry,
      [],
      Number.POSITIVE_INFINITY,
      (outcome) => this.#onAnswer(outcome),
      body,
    )
  }

  /** Sends remembered replies again, then reports which of the asks never arrived. */
  answer(correlation: number, bytes: Buffer, start: number, end: number): void {
    const { owed, context } = this.#exchange
    const wanted = new Set<number>()
    for (let at = start; at + NUMBER_BYTES <= end; at += NUMBER_BYTES) {
      const number = bytes.readUInt32LE(at)
      if (!owed.has(number)) wanted.add(number)
    }
    this.memory.find(wanted, (number, header, body) => {
      wanted.delete(number)
      context.counters.answersRepeated++
      if (body === undefined) this.#exchange.failOpen(number, 'the reply was too long to be kept')
      else this.#exchange.putEncoded(header, body, 0, body.length)
    })
    const missing: number[] = []
    for (const number of wanted) {
      if (this.memory.mayHaveForgotten(number)) this.#exchange.failOpen(number, 'the reply is no longer kept')
      else missing.push(number)
    }
    const body = Buffer.allocUnsafe(NUMBER_BYTES * missing.length)
    for (const [at, number] of missing.entries()) body.writeUInt32LE(number, NUMBER_BYTES * at)
    this.#exchange.put(verbs.answer, correlation, [], body, 0, body.length)
  }

  #onAnswer(outcome: Outcome): void {
    if (outcome.kind === 'failed') return
    this.#waits = FIRST_WAITS
    const { bytes, end, start } = outcome
    for (let at = start; at + NUMBER_BYTES <= end; at += NUMBER_BYTES) {
      this.#exchange.lose(bytes.readUInt32LE(at))
    }
  }
}
