/**
 * Command batch [Machine]: the commands of one REST request as RESP bytes. A command that the token does not allow is left out,
 * and its error is kept for the response. One batch serves all requests of a node, one after the other.
 */
import { Buffer } from 'node:buffer'
import { Args, decimalWidth, writeDecimal } from '../../../resp/index.ts'
import type { CommandTable } from '../../commands/command-table.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Access } from '../route.ts'
import { needOf, refusesCommand } from './command-access.ts'
import { ARRAY, BULK } from './reply-collector.ts'

/** The error of a command that is not sent, and the number of commands that are sent before it. */
export interface Refusal {
  readonly position: number
  readonly error: string
}

const CRLF = Buffer.from('\r\n')

export class CommandBatch {
  /** The number of commands in `bytes`. */
  count = 0
  refusals: Refusal[] = []
  readonly #table: CommandTable
  readonly #output = new ByteWriter()
  /** The words of the current command. */
  readonly #words = new ByteWriter()
  readonly #args = new Args()

  constructor(table: CommandTable) {
    this.#table = table
  }

  /** Valid until `clear`. */
  get bytes(): Buffer {
    return this.#output.bytes.subarray(0, this.#output.length)
  }

  addWord(bytes: Buffer, start = 0, end = bytes.length): void {
    const words = this.#words
    writeLength(words, BULK, end - start)
    this.#args.push(words.length, words.length + end - start)
    words.raw(bytes, start, end)
    words.raw(CRLF, 0, CRLF.length)
  }

  /** Ends a command that has at least one word. An unknown command is sent, so that it gets the error of Redis. */
  endCommand(access: Access): void {
    const args = this.#args
    args.bytes = this.#words.bytes
    let row = this.#table.find(args)
    if (row !== undefined && row.subrows.size > 0 && args.count > 1)
      row = row.subrows.get(args.text(1).toLowerCase())
    const error = row && refusesCommand(row.fullName, needOf(row), access)
    if (error === undefined) this.#append()
    else this.refusals.push({ position: this.count, error })
    this.#clearWords()
  }

  /** Adds a command of the node itself, which needs no check. */
  addOwn(...words: string[]): void {
    for (const word of words) this.addWord(Buffer.from(word, 'latin1'))
    this.#append()
    this.#clearWords()
  }

  clear(): void {
    this.count = 0
    this.refusals = []
    this.#output.clear()
    this.#clearWords()
  }

  #append(): void {
    this.count++
    writeLength(this.#output, ARRAY, this.#args.count)
    this.#output.raw(this.#words.bytes, 0, this.#words.length)
  }

  #clearWords(): void {
    this.#args.clear()
    this.#words.clear()
  }
}

function writeLength(writer: ByteWriter, marker: number, length: number): void {
  const width = decimalWidth(length)
  writer.u8(marker)
  writer.reserve(width)
  writer.length += width
  writeDecimal(writer.bytes, writer.length, length)
  writer.raw(CRLF, 0, CRLF.length)
}
