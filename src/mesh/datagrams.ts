/**
 * Mesh datagrams [Machine]: with which key the datagrams of this node are sealed and opened (transport/sealed-datagram.ts).
 *
 *   a secret          its first key seals, and all its keys open
 *   tls-cluster yes   each process draws a key and sends it over its links. Peers seal with the key of the receiver. Until they
 *                     have that key, their gossip travels over the link.
 *   neither           datagrams are plain
 *
 * Gossip has a seal of its own inside, which binds a packet to its receiver and refuses replays. But its header is in the clear,
 * and names the sender.
 */
import { Buffer } from 'node:buffer'
import type { Address, GossipPorts } from '../../gossip/index.ts'
import type { Correspondent } from '../transport/link-ports.ts'
import { derive } from '../transport/mesh-keys.ts'
import {
  CIPHERS,
  isSealedDatagram,
  openDatagram,
  SALT_BYTES,
  sealDatagram,
} from '../transport/sealed-datagram.ts'
import { verbs } from '../transport/verbs.ts'
import type { MeshParts } from './parts.ts'

export interface DatagramsParts extends MeshParts {
  /** Called when `keyFor` has changed. */
  onDatagramKeys(): void
}

type Ports = Pick<GossipPorts, 'randomBytes' | 'sendDatagram'>

const KEY_BYTES = 32

export class MeshDatagrams {
  readonly #parts: DatagramsParts
  readonly #ports: Ports
  /** The keys that open. */
  #keys: readonly Uint8Array[]
  /** With tls-cluster: the keys of the linked peers, by id. */
  readonly #peerKeys: Map<string, Uint8Array> | undefined

  constructor(parts: DatagramsParts, ports: Ports) {
    const { handlers, settings } = parts
    this.#parts = parts
    this.#ports = ports
    this.#peerKeys = settings.hasCertificates ? new Map() : undefined
    this.#keys = settings.hasCertificates ? [ports.randomBytes(KEY_BYTES)] : this.#derived('datagrams')
    settings.keys.onChange(() => this.#onKeys())
    if (!settings.hasCertificates) return
    handlers.bind('datagram-key', ({ peer }, { fields }) => {
      if (!parts.pool.isUp(peer.id)) return
      this.#peerKeys!.set(peer.id, fields[0] as Uint8Array)
      parts.onDatagramKeys()
    })
    handlers.bind('datagram', ({ peer }, { body }) => {
      parts.membership.onTurn()
      parts.membership.onDatagram(peer.address, body)
    })
  }

  /** For the inner seal. With certificates alone it needs no secret key: it is there to refuse replays. */
  get gossipKeys(): Uint8Array[] {
    const keys = this.#derived('gossip')
    return keys.length === 0 && this.#peerKeys !== undefined ? [new Uint8Array(KEY_BYTES)] : keys
  }

  get areSealed(): boolean {
    return this.#keys.length > 0
  }

  /** Undefined: datagrams are plain, or the peer has not sent its key yet. */
  keyFor(peerId: string | undefined): Uint8Array | undefined {
    return this.#peerKeys === undefined ? this.#keys[0] : this.#peerKeys.get(peerId ?? '')
  }

  readonly send = (to: Address, bytes: Uint8Array): void => {
    if (!this.areSealed) return this.#ports.sendDatagram(to, bytes)
    const { pool, wake } = this.#parts
    const key = this.keyFor(pool.idAt(to))
    if (key !== undefined)
      return this.#ports.sendDatagram(
        to,
        sealDatagram(bytes, key, this.#ports.randomBytes(SALT_BYTES), CIPHERS),
      )
    pool.sendToAddress(to, verbs.datagram, [], Buffer.from(bytes))
    wake()
  }

  /** The content of a datagram. Undefined: it was dropped, and counted. */
  open(bytes: Uint8Array): Uint8Array | undefined {
    const isSealed = isSealedDatagram(bytes)
    const content = this.areSealed || isSealed ? openDatagram(bytes, this.#keys) : bytes
    if (content === undefined)
      this.#parts.membership.messenger.counters.dropped[isSealed ? 'sealed' : 'plain']++
    return content
  }

  onLinkUp(link: Correspondent): void {
    if (this.#peerKeys !== undefined) link.send(verbs.datagramKey, [this.#keys[0]])
  }

  onLinkDown(peerId: string): void {
    if (this.#peerKeys?.delete(peerId)) this.#parts.onDatagramKeys()
  }

  #derived(purpose: 'datagrams' | 'gossip'): Uint8Array[] {
    return this.#parts.settings.keys.all.map(({ root }) => derive(root, purpose))
  }

  #onKeys(): void {
    const { keyring } = this.#parts.membership
    const ids = this.gossipKeys.map((key) => {
      const answer = keyring.install(key)
      if (!answer.isDone) throw new Error(answer.why)
      return answer.id
    })
    keyring.use(ids[0]!)
    for (const { id } of keyring.list()) if (!ids.includes(id)) keyring.remove(id)
    if (this.#peerKeys === undefined) this.#keys = this.#derived('datagrams')
    this.#parts.onDatagramKeys()
  }
}
