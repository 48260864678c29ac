/**
 * Encodes internally generated requests as RESP arrays, as a client would send them.
 */
import { ReplyWriter, SlabPool } from '../../../resp/index.ts'

export class RequestWriter {
  readonly #out = new ReplyWriter(new SlabPool(1))

  begin(wordCount: number): this {
    this.#out.array(wordCount)
    return this
  }

  text(word: string): this {
    this.#out.bulkText(word)
    return this
  }

  bytes(bytes: Uint8Array, start: number, end: number): this {
    this.#out.bulk(bytes, start, end)
    return this
  }

  /** Returns a copy of the request and resets the writer. */
  end(): Buffer {
    const raw = Buffer.from(this.#out.detach())
    this.#out.reset(true)
    return raw
  }
}
