/**
 * Adapts a `Wire` (a byte stream to a peer) to a Node.js Duplex stream, so TLS can run over an application-supplied
 * transport (stream-wires.ts) or through relays (relay/relays.ts).
 */
import { Buffer } from 'node:buffer'
import { Duplex } from 'node:stream'
import type { Encryption } from './tcp.ts'
import type { Wire, WireCloseReason, WireEvents, WireLayer } from './wires.ts'

const CODES: Partial<Record<WireCloseReason, string>> = {
  refused: 'ECONNREFUSED',
  reset: 'ECONNRESET',
  unreachable: 'EHOSTUNREACH',
}

export function encryptionLayer(encryption: Encryption): WireLayer {
  return {
    dial: (open, events) => encryption.dial(new WireStream(open), events),
    accept: (wire, accept) => {
      const raw = new WireStream(() => wire)
      encryption.accept(raw, accept)
      return raw
    },
  }
}

class WireStream extends Duplex implements WireEvents {
  readonly #wire: Wire
  #onDrain: (() => void) | undefined
  #hasEnded = false

  constructor(open: (events: WireEvents) => Wire) {
    super({ allowHalfOpen: false })
    this.#wire = open(this)
  }

  onOpen(): void {
    this.emit('connect')
  }

  onBytes(chunk: Buffer, length = chunk.length): void {
    if (!this.push(Buffer.from(chunk.subarray(0, length)))) this.#wire.pause()
  }

  onDrain(): void {
    const done = this.#onDrain
    this.#onDrain = undefined
    done?.()
  }

  onClosed(reason: WireCloseReason): void {
    this.#hasEnded = true
    this.onDrain()
    // Let buffered input be read first, since it may contain the reason for a refusal.
    if (reason === 'closed' && this.listenerCount('data') > 0) this.push(null)
    else this.destroy(Object.assign(new Error(reason), { code: CODES[reason] }))
  }

  override _read(): void {
    this.#wire.resume()
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    if (this.#hasEnded || this.#wire.write(bytes)) done()
    else this.#onDrain = done
  }

  override _final(done: () => void): void {
    this.#wire.close()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#wire.close()
    done(error)
  }
}
