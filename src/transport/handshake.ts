/**
 * Handshake [Machine]: identifies the peer at the other end of a link and decides whether to accept it.
 *
 *      dialler   hello ------------>            acceptor
 *                      <------------ challenge            each introduces itself, with a nonce
 *                proof ------------>                      the dialler proves the secret first
 *                      <------------ welcome              then the acceptor, so strangers learn nothing to attack
 *
 * Each frame is accepted in one state only, and any error ends the handshake. The refused side is
 * told the reason in one word, the same word for every kind of wrong proof. The acceptor sends its
 * names and addresses only to diallers of the same mesh.
 *
 * The key layouts travel with the proofs: a node may take over presets only from a peer that knows the secret, and older
 * builds accept no further field in `hello`.
 */
import { areFields } from '../../gossip/index.ts'
import { type Layout, type MeshIdentity, nothing, type PeerIdentity, type Refusal } from './link-ports.ts'
import { IS_EDGE, KEY_LAYOUT, protocolMajor, protocolMinor } from './protocol.ts'
import { isProof, proofOf, type Side } from './secret-proof.ts'
import { layoutFields, type VerbRow, verbs } from './verbs.ts'

export interface Greeting {
  readonly verb: VerbRow
  readonly fields: readonly unknown[]
}

export interface HandshakeStep {
  readonly send?: Greeting
  /** The link is ready after `send`. */
  readonly isDone?: true
  readonly refusal?: Refusal
  /** More about the refusal, for the log of this node. */
  readonly detail?: string
  /** The reason given by the other side, if the other side refuses. */
  readonly turnedAway?: string
}

type Introduction = readonly [
  major: number,
  minor: number,
  features: readonly string[],
  cluster: string,
  id: string,
  birth: number,
  address: string,
  linkSerial: number,
  isSecured: boolean,
  nonce: Uint8Array,
]

/** This side's part in one handshake. */
export interface HandshakePart {
  readonly side: Side
  /** The node that the dialler wants to reach; empty: any node. */
  readonly expectedId: string
  /** This node's number of the link. */
  readonly serial: number
  readonly nonce: Uint8Array
}

const malformed: HandshakeStep = { refusal: 'malformed' }

export class Handshake {
  peer: PeerIdentity | undefined
  /** The other side's major version if it differs from ours; for the log. */
  theirMajor: number
  readonly #self: MeshIdentity
  readonly #part: HandshakePart
  /** The owner's decision, once the peer has introduced itself. */
  readonly #admits: (peer: PeerIdentity) => Refusal | undefined
  /** The headers of both introductions, as they were sent. */
  #hello: Uint8Array
  #challenge: Uint8Array
  #awaited: VerbRow | undefined

  constructor(self: MeshIdentity, part: HandshakePart, admits: (peer: PeerIdentity) => Refusal | undefined) {
    this.peer = undefined
    this.theirMajor = protocolMajor
    this.#self = self.layout === undefined ? self : { ...self, features: [...self.features, KEY_LAYOUT] }
    this.#part = part
    this.#admits = admits
    this.#hello = nothing
    this.#challenge = nothing
    this.#awaited = part.side === 'acceptor' ? verbs.hello : undefined
  }

  /** The first frame of the dialler. */
  onOpen(): Greeting {
    this.#awaited = verbs.challenge
    return { verb: verbs.hello, fields: this.#introduction() }
  }

  /** Called for every frame this side sends, so that both sides sign the same bytes. */
  onSent(verb: VerbRow, header: Uint8Array): void {
    if (verb === verbs.hello) this.#hello = header
    if (verb === verbs.challenge) this.#challenge = header
  }

  /** `header` copies the frame's header; called only if the proof needs it. */
  onGreeting(verbNumber: number, fields: readonly unknown[], header: () => Uint8Array): HandshakeStep {
    if (verbNumber === verbs.refusal.number && areFields(verbs.refusal.fields, fields))
      return { turnedAway: fields[0] as string }
    const awaited = this.#awaited
    if (awaited === undefined || verbNumber !== awaited.number) return malformed
    this.#awaited = undefined
    if (awaited === verbs.hello || awaited === verbs.challenge) {
      const refusal = this.#meet(awaited, fields)
      if (refusal !== undefined) return { refusal }
      if (awaited === verbs.hello) this.#hello = header()
      else this.#challenge = header()
      return awaited === verbs.hello ? this.#challengeThem() : this.#prove()
    }
    return this.#onProof(awaited, fields)
  }

  #onProof(awaited: VerbRow, fields: readonly unknown[]): HandshakeStep {
    const isAcceptor = awaited === verbs.proof
    const hasLayout = this.peer!.features.has(KEY_LAYOUT)
    if (!areFields(hasLayout ? [...awaited.fields, ...layoutFields] : awaited.fields, fields))
      return malformed
    if (!isProof(this.#proof(isAcceptor ? 'dialler' : 'acceptor'), fields[0] as Uint8Array))
      return { refusal: 'secret' }
    const theirs = hasLayout ? (fields.slice(1) as unknown as Layout) : undefined
    const detail = this.#self.layout?.agree(theirs, isAcceptor)
    const step: HandshakeStep = detail === undefined ? { isDone: true } : { refusal: 'layout', detail }
    // A refused dialler gets the welcome too, if it can compare layouts: it needs ours for its log.
    if (!isAcceptor || (detail !== undefined && !hasLayout)) return step
    return { ...step, send: { verb: verbs.welcome, fields: this.#proofFields('acceptor') } }
  }

  #proofFields(side: Side): unknown[] {
    return [this.#proof(side), ...(this.peer!.features.has(KEY_LAYOUT) ? this.#self.layout!.own() : [])]
  }

  #challengeThem(): HandshakeStep {
    this.#awaited = verbs.proof
    return { send: { verb: verbs.challenge, fields: this.#introduction() } }
  }

  #prove(): HandshakeStep {
    this.#awaited = verbs.welcome
    return { send: { verb: verbs.proof, fields: this.#proofFields('dialler') } }
  }

  #meet(awaited: VerbRow, fields: readonly unknown[]): Refusal | undefined {
    const major = fields[0]
    if (typeof major === 'number' && major !== protocolMajor) {
      this.theirMajor = major
      return 'version'
    }
    if (!areFields(awaited.fields, fields)) return 'malformed'
    const [, , features, cluster, id, birth, address, linkSerial, isSecured] =
      fields as unknown as Introduction
    if (cluster !== this.#self.cluster) return 'cluster'
    if (isSecured !== this.#isSecured) return 'secret'
    const { expectedId } = this.#part
    if (id === this.#self.id || (expectedId !== '' && id !== expectedId)) return 'identity'
    const shared = features.filter((feature) => this.#self.features.includes(feature))
    this.peer = {
      id,
      birth,
      address,
      linkSerial,
      features: new Set(shared),
      isEdge: features.includes(IS_EDGE),
    }
    return this.#admits(this.peer)
  }

  get #isSecured(): boolean {
    return this.#self.secret !== ''
  }

  #introduction(): Introduction {
    const { features, cluster, id, birth, address } = this.#self
    const { serial, nonce } = this.#part
    return [
      protocolMajor,
      protocolMinor,
      features,
      cluster,
      id,
      birth,
      address,
      serial,
      this.#isSecured,
      nonce,
    ]
  }

  #proof(side: Side): Uint8Array {
    return this.#isSecured ? proofOf(this.#self.secret, side, this.#hello, this.#challenge) : nothing
  }
}
