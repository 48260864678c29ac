/**
 * Request body [Machine]: collects a body that arrives in several reads, or in chunks (RFC 9112 7.1). Its memory grows with the
 * bytes that have arrived, never with an announced length.
 */
import type { Buffer } from 'node:buffer'
import type { InputBuffer } from '../../../resp/index.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { areFieldLines, type RequestHead } from './request-head.ts'

type Step = 'size' | 'data' | 'data-end' | 'trailer' | 'complete' | 'malformed'

const SIZE_LINE = /^([0-9a-f]{1,12})(?:;[\w.-]+(?:=(?:[\w.-]+|"[ !#-[\]-~]*"))?)*\r\n$/i
const LINE_BYTES_MAX = 1024
const LINE_FEED = 10

export class RequestBody {
  step: Step
  readonly #writer = new ByteWriter()
  readonly #isChunked: boolean
  /** Missing bytes of the current chunk, or of the whole body. */
  #missing: number

  constructor(length: RequestHead['bodyLength']) {
    this.#isChunked = length === 'chunked'
    this.#missing = length === 'chunked' ? 0 : length
    this.step = this.#isChunked ? 'size' : 'data'
  }

  get bytes(): Buffer {
    return this.#writer.bytes.subarray(0, this.#writer.length)
  }

  /** Consumes the bytes of `input` that belong to this body. */
  read(input: InputBuffer): void {
    while (input.start < input.end && this.step !== 'complete' && this.step !== 'malformed') {
      if (this.step === 'data') this.#readData(input)
      else if (!this.#readLine(input)) return
    }
  }

  #readData(input: InputBuffer): void {
    const count = Math.min(this.#missing, input.end - input.start)
    this.#writer.raw(input.bytes, input.start, input.start + count)
    input.start += count
    this.#missing -= count
    if (this.#missing === 0) this.step = this.#isChunked ? 'data-end' : 'complete'
  }

  /** False: there is no complete line. */
  #readLine(input: InputBuffer): boolean {
    const bytes = input.bytes.subarray(input.start, Math.min(input.end, input.start + LINE_BYTES_MAX))
    const length = bytes.indexOf(LINE_FEED) + 1
    if (length > 0) this.step = this.#stepAfter(bytes.toString('latin1', 0, length))
    else if (bytes.length === LINE_BYTES_MAX) this.step = 'malformed'
    input.start += length
    return length > 0
  }

  #stepAfter(line: string): Step {
    if (this.step === 'data-end') return line === '\r\n' ? 'size' : 'malformed'
    if (this.step === 'trailer') {
      if (line === '\r\n') return 'complete'
      return areFieldLines(line, 0) ? 'trailer' : 'malformed'
    }
    const size = SIZE_LINE.exec(line)
    if (size === null) return 'malformed'
    this.#missing = Number.parseInt(size[1]!, 16)
    return this.#missing === 0 ? 'trailer' : 'data'
  }
}
