/**
 * Propagates trace contexts to a peer in a separate frame, sent just before the frame they describe. Frames of
 * forwarded requests and of effects therefore keep their format, and a lost or malformed context only loses a span.
 *
 *   field: number of the following frame      body: { u32 request index | traceparent, 55 characters }*
 */
import { OPEN_SPANS_MAX } from '../runtime/tracing/spans.ts'
import { isSampled, parseTraceparent, type Traceparent } from '../runtime/tracing/traceparent.ts'
import type { PeerIdentity } from './link-ports.ts'
import type { Pool } from './pool.ts'
import type { Verbs } from './verb-handlers.ts'
import type { Verb } from './verbs.ts'

/** Keyed by request index. */
export type Contexts = ReadonlyMap<number, Traceparent>

const INDEX_BYTES = 4
const ENTRY_BYTES = INDEX_BYTES + 55

export class FrameContexts {
  readonly #pool: Pool
  readonly #verb: Verb<'forward-contexts' | 'effect-contexts'>
  /** Only the latest contexts of each link are kept, and they go away with the link. */
  readonly #received = new WeakMap<PeerIdentity, { readonly number: number; readonly contexts: Contexts }>()

  constructor(pool: Pool, table: Verbs, verb: Verb<'forward-contexts' | 'effect-contexts'>) {
    this.#pool = pool
    this.#verb = verb
    table.bind(verb.name, (from, { body, fields }) => {
      const [number] = fields
      this.#received.set(from.peer, { number, contexts: decode(body) })
    })
  }

  /** Does nothing if the peer has tracing disabled. */
  send(peerId: string, number: number, contexts: Contexts): void {
    const link = this.#pool.to(peerId)
    if (link?.peer.isTracing) link.send(this.#verb, [number], encode(contexts))
  }

  take(peerId: string, number: number): Contexts | undefined {
    const peer = this.#pool.to(peerId)?.peer
    const received = peer && this.#received.get(peer)
    if (received?.number !== number) return undefined
    this.#received.delete(peer!)
    return received.contexts
  }
}

function encode(contexts: Contexts): Buffer {
  const body = Buffer.alloc(contexts.size * ENTRY_BYTES)
  for (const [at, [index, context]] of [...contexts].entries()) {
    body.writeUInt32LE(index, at * ENTRY_BYTES)
    body.write(context, at * ENTRY_BYTES + INDEX_BYTES, 'latin1')
  }
  return body
}

function decode(body: Buffer): Contexts {
  const contexts = new Map<number, Traceparent>()
  const end = Math.min(body.length, OPEN_SPANS_MAX * ENTRY_BYTES)
  for (let at = 0; at + ENTRY_BYTES <= end; at += ENTRY_BYTES) {
    const context = parseTraceparent(body.toString('latin1', at + INDEX_BYTES, at + ENTRY_BYTES))
    if (context !== null && isSampled(context)) contexts.set(body.readUInt32LE(at), context)
  }
  return contexts
}
