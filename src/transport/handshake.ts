/**
 * The link handshake: identifies and authenticates the peer, and decides whether to accept it.
 *
 *   dialer                acceptor
 *   hello  ------------>
 *          <------------  challenge     each side sends its identity and a nonce
 *   proof  ------------>                the dialer proves knowledge of the secret first,
 *          <------------  welcome       so an unauthenticated peer gets no proof to attack
 *
 * Each frame is valid in exactly one state, and any error aborts the handshake. The refused side receives a one-word
 * reason, which is the same for every kind of invalid proof. The acceptor reveals its names and addresses only to
 * dialers of the same mesh.
 *
 * The key-to-slot settings (`layout`) and the mesh identity are sent with the proofs, so only a peer that knows the
 * secret learns them. That identity is the mesh ID, how far the sender has joined (`stage`), and what it requires of a
 * node from another mesh (`demand`). An edge node may use an edge key instead of the secret: a derived key limited to
 * one ACL user.
 */
import { Buffer } from 'node:buffer'
import { createHmac, timingSafeEqual } from 'node:crypto'
import { isAgreed, offerOf } from './compression.ts'
import {
  type EdgePolicy,
  EMPTY_BODY,
  type LinkLimits,
  type MeshCheck,
  type NodeIdentity,
  type PeerIdentity,
  type PeerMesh,
  type Refusal,
} from './link-ports.ts'
import { derive, edgeIdOf, type MeshKey } from './mesh-keys.ts'
import { NO_ROUTE } from './relay/route.ts'
import { areFieldsOf } from './verb-spec.ts'
import { PROTOCOL, type VerbFields, type VerbSpec, verbs } from './verbs.ts'

export interface HandshakeMessage {
  readonly verb: VerbSpec
  readonly fields: readonly unknown[]
}

export interface HandshakeStep {
  readonly send?: HandshakeMessage
  /** The link is ready after `send`. */
  readonly isDone?: true
  readonly refusal?: Refusal
  /** Details of the refusal, for the local log. */
  readonly detail?: string
  /** The reason given by the peer, if it refused this node. */
  readonly peerRefusal?: string
}

/** Local parameters of one handshake. */
export interface HandshakeOptions {
  readonly side: Side
  /** The node expected at the other end; empty for any node. */
  readonly expectedId: string
  readonly dialedAddress?: string | undefined
  /** The local serial number of the link. */
  readonly serial: number
  readonly nonce: Uint8Array
  readonly meshes: MeshCheck
  readonly edgePolicy: EdgePolicy
  /** The TLS channel binding, if any (`Wire.binding`). */
  binding(): Uint8Array | undefined
}

const malformed: HandshakeStep = { refusal: 'malformed' }

export class Handshake {
  peer: PeerIdentity | undefined
  /** The key both sides authenticate with: the dialer's first key. */
  key: MeshKey | undefined
  /** True if the dialer is replacing a working link to switch to a new key or a shorter route. */
  isRenewal = false
  /** The acceptor's serial number for the last link between the two nodes that the dialer has lost. */
  lostSerial = 0
  /** Set if the dialer requests one hop of a relayed link (relay/relays.ts) instead of a link to the acceptor. */
  tunnelRoute = NO_ROUTE
  isCompressed = false
  /** The other side's protocol if it differs from ours; for the log. */
  theirProtocol: number
  readonly #self: NodeIdentity
  readonly #options: HandshakeOptions
  /** Asks the link's owner whether to accept the peer, once its identity is known. */
  readonly #admits: (peer: PeerIdentity) => Refusal | undefined
  /** The raw headers of the hello and challenge frames. */
  #hello: Uint8Array
  #challenge: Uint8Array
  #awaited: VerbSpec | undefined

  constructor(
    self: NodeIdentity,
    options: HandshakeOptions,
    admits: (peer: PeerIdentity) => Refusal | undefined,
  ) {
    this.peer = undefined
    this.key = self.keys.first
    this.theirProtocol = PROTOCOL
    this.#self = self
    this.#options = options
    this.#admits = admits
    this.#hello = EMPTY_BODY
    this.#challenge = EMPTY_BODY
    this.#awaited = options.side === 'acceptor' ? verbs.hello : undefined
  }

  /** Returns the dialer's first frame. */
  onOpen(): HandshakeMessage {
    this.#awaited = verbs.challenge
    return { verb: verbs.hello, fields: this.#introduction() }
  }

  /** Called for every frame this side sends, so that both sides sign the same bytes. */
  onSent(verb: VerbSpec, header: Uint8Array): void {
    if (verb === verbs.hello) this.#hello = header
    if (verb === verbs.challenge) this.#challenge = header
  }

  /** `header` copies the frame's header; called only if the proof needs it. */
  onFrame(verbNumber: number, fields: readonly unknown[], header: () => Uint8Array): HandshakeStep {
    if (verbNumber === verbs.refusal.number && areFieldsOf(verbs.refusal, fields))
      return { peerRefusal: fields[0] }
    const awaited = this.#awaited
    if (awaited === undefined || verbNumber !== awaited.number) return malformed
    this.#awaited = undefined
    if (awaited === verbs.hello || awaited === verbs.challenge) {
      const refusal = this.#onIntroduction(fields)
      if (refusal !== undefined) return { refusal }
      if (awaited === verbs.hello) this.#hello = header()
      else this.#challenge = header()
      return awaited === verbs.hello ? this.#sendChallenge() : this.#prove()
    }
    return this.#onProof(awaited, fields)
  }

  #onProof(awaited: VerbSpec, fields: readonly unknown[]): HandshakeStep {
    const isAcceptor = awaited === verbs.proof
    if (!areFieldsOf(isAcceptor ? verbs.proof : verbs.welcome, fields)) return malformed
    const [peerProof, peerLayout, ...peerMesh] = fields
    if (!isValidProof(this.#proof(isAcceptor ? 'dialler' : 'acceptor'), peerProof))
      return { refusal: 'secret' }
    // Only after the proof, so that nobody without the key learns which users exist.
    const { edgeUser } = this.peer!
    const refusal = edgeUser === undefined ? undefined : this.#options.edgePolicy.refusalOf(edgeUser)
    if (refusal !== undefined) return { refusal, detail: `The user is '${edgeUser}'.` }
    // Also after the proof, because the decision reveals which links this node has.
    const tunnelRefusal = this.tunnelRoute.length > 0 ? this.#admits(this.peer!) : undefined
    if (tunnelRefusal !== undefined) return { refusal: tunnelRefusal }
    const { layout } = this.#self
    const detail = `That node has ${peerLayout}; this node has ${layout}.`
    let step: HandshakeStep = { isDone: true }
    if (peerLayout !== layout) step = { refusal: 'layout', detail }
    else if (!this.#options.meshes.admits(this.peer!, peerMeshOf(peerMesh))) step = { refusal: 'mesh' }
    // A refused dialer also gets the welcome, so it can log our key layout and mesh ID.
    if (!isAcceptor) return step
    return { ...step, send: { verb: verbs.welcome, fields: this.#proofFields('acceptor') } }
  }

  #proofFields(side: Side): VerbFields<'proof'> {
    const { dialedAddress, meshes } = this.#options
    return [this.#proof(side), this.#self.layout, ...meshFields(meshes.describeTo(this.peer!, dialedAddress))]
  }

  #sendChallenge(): HandshakeStep {
    this.#awaited = verbs.proof
    return { send: { verb: verbs.challenge, fields: this.#introduction() } }
  }

  #prove(): HandshakeStep {
    this.#awaited = verbs.welcome
    return { send: { verb: verbs.proof, fields: this.#proofFields('dialler') } }
  }

  #onIntroduction(fields: readonly unknown[]): Refusal | undefined {
    const protocol = fields[0]
    if (typeof protocol === 'number' && protocol !== PROTOCOL) {
      this.theirProtocol = protocol
      return 'version'
    }
    if (!areFieldsOf(verbs.hello, fields)) return 'malformed'
    const [
      ,
      cluster,
      id,
      generation,
      address,
      linkSerial,
      keyId,
      user,
      claimsEdge,
      isTracing,
      isRenewal,
      offer,
      ,
      lostSerial,
      tunnelRoute,
    ] = fields
    if (cluster !== this.#self.cluster) return 'cluster'
    const { expectedId, side } = this.#options
    const edgeUser = user === '' ? undefined : user
    if (side === 'acceptor') this.key = this.#self.keys.find(keyId, edgeUser) ?? this.key
    if (keyId !== (this.key?.id ?? '') || edgeUser !== (side === 'acceptor' ? this.key?.edgeUser : undefined))
      return 'secret'
    if (id === this.#self.id || (expectedId !== '' && id !== expectedId)) return 'identity'
    if (edgeUser !== undefined && (id.length !== 40 || id !== edgeIdOf(id, edgeUser))) return 'identity'
    if (side === 'acceptor') {
      this.isRenewal = isRenewal
      this.lostSerial = lostSerial
      this.tunnelRoute = tunnelRoute
    }
    this.isCompressed = isAgreed(offerOf(this.#self.compression), offer)
    // A peer with an edge key is an edge node, regardless of what it claims.
    const isEdge = claimsEdge || edgeUser !== undefined
    this.peer = { id, generation, address, linkSerial, isEdge, edgeUser, isTracing }
    return this.tunnelRoute.length > 0 ? undefined : this.#admits(this.peer)
  }

  #introduction(): VerbFields<'hello'> {
    const { cluster, id, generation, address, isEdge, isTracing } = this.#self
    const { nonce, serial, side } = this.#options
    const key = [this.key?.id ?? '', (side === 'dialler' && this.key?.edgeUser) || ''] as const
    return [
      PROTOCOL,
      cluster,
      id,
      generation,
      address,
      serial,
      ...key,
      isEdge,
      isTracing,
      this.isRenewal,
      offerOf(this.#self.compression),
      nonce,
      this.lostSerial,
      this.tunnelRoute,
    ]
  }

  #proof(side: Side): Uint8Array {
    return this.key === undefined
      ? EMPTY_BODY
      : proofOf(this.key, side, this.#hello, this.#challenge, this.#options.binding() ?? EMPTY_BODY)
  }
}

export function meshFields({ demand, meshId, stage, summary }: PeerMesh): VerbFields<'mesh'> {
  const { acceptsAnyMesh, isInviting, origins, seedKeys, seedLiveKeys, knownKeys, unrelatedOrigins } = summary
  return [
    meshId,
    stage,
    demand,
    acceptsAnyMesh,
    isInviting,
    origins,
    seedKeys,
    seedLiveKeys,
    knownKeys,
    unrelatedOrigins,
  ]
}

export function peerMeshOf([meshId, stage, demand, ...summary]: VerbFields<'mesh'>): PeerMesh {
  const [acceptsAnyMesh, isInviting, origins, seedKeys, seedLiveKeys, knownKeys, unrelatedOrigins] = summary
  return {
    meshId,
    stage,
    demand,
    summary: { acceptsAnyMesh, isInviting, origins, seedKeys, seedLiveKeys, knownKeys, unrelatedOrigins },
  }
}

/**
 * Deadline for a peer to complete the handshake. It is shorter until the first byte arrives: a real node sends its
 * first frame immediately, so a silent connection is a port probe or an attack. Pauses of this process do not count.
 */
export class HandshakeDeadline {
  #isSilent = true
  #endsAtMs: number
  readonly #extensionMs: number

  constructor(nowMs: number, { firstByteMs, handshakeMs }: LinkLimits, isAccepted: boolean) {
    this.#extensionMs = isAccepted ? handshakeMs - firstByteMs : 0
    this.#endsAtMs = nowMs + handshakeMs - this.#extensionMs
  }

  onBytes(): void {
    if (!this.#isSilent) return
    this.#isSilent = false
    this.#endsAtMs += this.#extensionMs
  }

  onPause(pauseMs: number): void {
    this.#endsAtMs += pauseMs
  }

  /**
   * True if the peer has sent nothing or the first-byte window has passed. Such a connection may be evicted to admit
   * another.
   */
  isIdle(nowMs: number): boolean {
    return this.#isSilent || nowMs >= this.#endsAtMs - this.#extensionMs
  }

  isExpired(nowMs: number): boolean {
    return nowMs >= this.#endsAtMs
  }
}

// Proves knowledge of the mesh secret without sending it. The proof is an HMAC-SHA256 over the raw hello and challenge
// headers (nonces, IDs, generations, addresses, names, flags) and a label identifying the side. Fresh nonces prevent
// replay, the label prevents reflection, and the MAC prevents tampering with either header. Proofs are compared in
// constant time.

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

function isValidProof(expected: Uint8Array, given: Uint8Array): boolean {
  return given.length === expected.length && timingSafeEqual(expected, given)
}
