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
 * The key layouts and the ids of the meshes travel with the proofs, so that only a peer that knows the secret learns them.
 */
import { Buffer } from 'node:buffer'
import { createHmac, timingSafeEqual } from 'node:crypto'
import { areFields } from '../../gossip/index.ts'
import { isAgreed, offerOf } from './compression.ts'
import {
  type EdgePolicy,
  type LinkLimits,
  type MeshCheck,
  type NodeIdentity,
  nothing,
  type PeerIdentity,
  type PeerMesh,
  type Refusal,
} from './link-ports.ts'
import { derive, edgeIdOf, type MeshKey } from './mesh-keys.ts'
import { PROTOCOL, type VerbRow, verbs } from './verbs.ts'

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
  protocol: number,
  cluster: string,
  id: string,
  birth: number,
  address: string,
  linkSerial: number,
  keyId: string,
  edgeUser: string,
  isEdge: boolean,
  isTracing: boolean,
  isRenewal: boolean,
  compression: string,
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
  readonly meshes: MeshCheck
  readonly edgePolicy?: EdgePolicy
  /** See `Wire.binding`. */
  binding?(): Uint8Array | undefined
}

const malformed: HandshakeStep = { refusal: 'malformed' }

export class Handshake {
  peer: PeerIdentity | undefined
  /** The key that both sides prove: the dialler's first one. */
  key: MeshKey | undefined
  /** The dialler has a link that works, and replaces it for the sake of a new key. */
  isRenewal = false
  isCompressed = false
  /** The other side's protocol if it differs from ours; for the log. */
  theirProtocol: number
  readonly #self: NodeIdentity
  readonly #part: HandshakePart
  /** The owner's decision, once the peer has introduced itself. */
  readonly #admits: (peer: PeerIdentity) => Refusal | undefined
  /** The headers of both introductions, as they were sent. */
  #hello: Uint8Array
  #challenge: Uint8Array
  #awaited: VerbRow | undefined

  constructor(self: NodeIdentity, part: HandshakePart, admits: (peer: PeerIdentity) => Refusal | undefined) {
    this.peer = undefined
    this.key = self.keys.first
    this.theirProtocol = PROTOCOL
    this.#self = self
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
    if (!areFields(awaited.fields, fields)) return malformed
    if (!isProof(this.#proof(isAcceptor ? 'dialler' : 'acceptor'), fields[0] as Uint8Array))
      return { refusal: 'secret' }
    // Only after the proof, so that nobody without the key learns which users exist.
    const { edgeUser } = this.peer!
    const refusal = edgeUser === undefined ? undefined : this.#part.edgePolicy?.refusalOf(edgeUser)
    if (refusal !== undefined) return { refusal, detail: `The user is '${edgeUser}'.` }
    const { layout } = this.#self
    const detail = `That node has ${fields[1]}; this node has ${layout}.`
    let step: HandshakeStep = { isDone: true }
    if (fields[1] !== layout) step = { refusal: 'layout', detail }
    else if (!this.#part.meshes.admits(this.peer!, peerMeshOf(fields.slice(2)))) step = { refusal: 'mesh' }
    // A refused dialler gets the welcome too: it needs our layout and our mesh for its log.
    if (!isAcceptor) return step
    return { ...step, send: { verb: verbs.welcome, fields: this.#proofFields('acceptor') } }
  }

  #proofFields(side: Side): unknown[] {
    return [this.#proof(side), this.#self.layout, ...meshFields(this.#part.meshes.describeTo(this.peer!))]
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
    const protocol = fields[0]
    if (typeof protocol === 'number' && protocol !== PROTOCOL) {
      this.theirProtocol = protocol
      return 'version'
    }
    if (!areFields(awaited.fields, fields)) return 'malformed'
    const [, cluster, id, birth, address, linkSerial, keyId, user, saysEdge, isTracing, isRenewal, offer] =
      fields as unknown as Introduction
    if (cluster !== this.#self.cluster) return 'cluster'
    const { expectedId, side } = this.#part
    const edgeUser = user === '' ? undefined : user
    if (side === 'acceptor') this.key = this.#self.keys.find(keyId, edgeUser) ?? this.key
    if (keyId !== (this.key?.id ?? '') || edgeUser !== (side === 'acceptor' ? this.key?.edgeUser : undefined))
      return 'secret'
    if (id === this.#self.id || (expectedId !== '' && id !== expectedId)) return 'identity'
    if (edgeUser !== undefined && (id.length !== 40 || id !== edgeIdOf(id, edgeUser))) return 'identity'
    if (side === 'acceptor') this.isRenewal = isRenewal
    this.isCompressed = isAgreed(offerOf(this.#self.compression), offer)
    // The key makes an edge node, whatever the peer says.
    const isEdge = saysEdge || edgeUser !== undefined
    this.peer = { id, birth, address, linkSerial, isEdge, edgeUser, isTracing }
    return this.#admits(this.peer)
  }

  #introduction(): Introduction {
    const { cluster, id, birth, address, isEdge, isTracing } = this.#self
    const { nonce, serial, side } = this.#part
    const key = [this.key?.id ?? '', (side === 'dialler' && this.key?.edgeUser) || ''] as const
    return [
      PROTOCOL,
      cluster,
      id,
      birth,
      address,
      serial,
      ...key,
      isEdge,
      isTracing,
      this.isRenewal,
      offerOf(this.#self.compression),
      nonce,
    ]
  }

  #proof(side: Side): Uint8Array {
    return this.key === undefined
      ? nothing
      : proofOf(this.key, side, this.#hello, this.#challenge, this.#part.binding?.() ?? nothing)
  }
}

export function meshFields({ demand, meshId, stage }: PeerMesh): unknown[] {
  return [meshId, stage, demand]
}

/** The fields have been checked. */
export function peerMeshOf([meshId, stage, demand]: readonly unknown[]): PeerMesh {
  return { meshId, stage, demand } as PeerMesh
}

/**
 * How long a peer may take to identify itself. The time is shorter for a peer that has sent nothing yet: a node that dials has
 * its first frame ready, so a silent connection is a port check or worse. Pauses of this process do not count.
 */
export class HandshakeDeadline {
  #isSilent = true
  #endsAtMs: number
  readonly #restMs: number

  constructor(nowMs: number, { firstByteMs, greetingMs }: LinkLimits, isAccepted: boolean) {
    this.#restMs = isAccepted ? greetingMs - firstByteMs : 0
    this.#endsAtMs = nowMs + greetingMs - this.#restMs
  }

  onBytes(): void {
    if (!this.#isSilent) return
    this.#isSilent = false
    this.#endsAtMs += this.#restMs
  }

  onPause(pauseMs: number): void {
    this.#endsAtMs += pauseMs
  }

  /** The time for a first byte is over: the place of this connection may be given to another one. */
  isIdle(nowMs: number): boolean {
    return this.#isSilent || nowMs >= this.#endsAtMs - this.#restMs
  }

  isOver(nowMs: number): boolean {
    return nowMs >= this.#endsAtMs
  }
}

// Proves that a peer knows the mesh secret without sending the secret. The proof is an HMAC-SHA256 over both introductions as
// they were sent (nonces, ids, births, addresses, names, flags), under a label that names the side. Fresh nonces make a recorded
// proof worthless; the label does the same for an echoed proof. No third party can change the introductions. The comparison takes
// the same time however wrong a proof is.

type Side = 'dialler' | 'acceptor'

function proofOf(
  { root }: MeshKey,
  side: Side,
  hello: Uint8Array,
  challenge: Uint8Array,
  binding: Uint8Array,
): Buffer {
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(hello.length, 0)
  lengths.writeUInt32BE(challenge.length, 4)
  return createHmac('sha256', derive(root, 'proof'))
    .update(`hypercache-mesh link 1 ${side}\0`)
    .update(lengths)
    .update(hello)
    .update(challenge)
    .update(binding)
    .digest()
}

function isProof(expected: Uint8Array, given: Uint8Array): boolean {
  return given.length === expected.length && timingSafeEqual(expected, given)
}
