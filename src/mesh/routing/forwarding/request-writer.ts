/**
 * Encodes internally generated requests as RESP arrays, as a client would send them.
 */
import { ReplyWriter, SlabPool } from '../../../../resp/index.ts'

export class RequestWriter {
  readonly #out = new ReplyWriter(new SlabPool(1))

  begin(argCount: number): this {
    this.#out.array(argCount)
    return this
  }

  text(arg: string): this {
    this.#out.bulkText(arg)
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
