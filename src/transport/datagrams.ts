/**
 * Selects the keys that encrypt and decrypt this node's datagrams (transport/sealed-datagram.ts).
 *
 * - With a mesh secret, its first key encrypts and any of its keys decrypts.
 * - With `tls-cluster yes`, each process generates a random key and sends it over its links. Peers encrypt with the
 *   receiver's key, and tunnel their gossip over the link until they have it.
 * - With neither, datagrams are plaintext.
 *
 * Gossip has its own inner encryption layer, which binds a packet to its receiver and refuses replays. But that layer's
 * header is in the clear and identifies the sender.
 */
import { Buffer } from 'node:buffer'
import type { Address, GossipPorts } from '../../gossip/index.ts'
import type { MeshDeps } from '../mesh/deps.ts'
import type { PeerChannel } from './link-ports.ts'
import { derive } from './mesh-keys.ts'
import { CIPHERS, isSealedDatagram, openDatagram, SALT_BYTES, sealDatagram } from './sealed-datagram.ts'
import { verbs } from './verbs.ts'

export interface DatagramsDeps extends MeshDeps {
  /** Called when `keyFor` has changed. */
  onDatagramKeys(): void
}

type Ports = Pick<GossipPorts, 'randomBytes' | 'sendDatagram'>

const KEY_BYTES = 32

export class MeshDatagrams {
  readonly #deps: DatagramsDeps
  readonly #ports: Ports
  /** Decryption keys. */
  #keys: readonly Uint8Array[]
  /** With tls-cluster: the keys of the linked peers, by id. */
  readonly #peerKeys: Map<string, Uint8Array> | undefined

  constructor(deps: DatagramsDeps, ports: Ports) {
    const { handlers, settings } = deps
    this.#deps = deps
    this.#ports = ports
    this.#peerKeys = settings.hasCertificates ? new Map() : undefined
    this.#keys = settings.hasCertificates ? [ports.randomBytes(KEY_BYTES)] : this.#derived('datagrams')
    settings.keys.onChange(() => this.#onKeys())
    if (!settings.hasCertificates) return
    handlers.bind('datagram-key', ({ peer }, { fields }) => {
      if (!deps.pool.isUp(peer.id)) return
      const [key] = fields
      this.#peerKeys!.set(peer.id, key)
      deps.onDatagramKeys()
    })
    handlers.bind('datagram', ({ peer }, { body }) => {
      deps.membership.onTurn()
      deps.membership.onDatagram(peer.address, body)
    })
  }

  /**
   * Keys for gossip's inner layer. With certificates alone, an all-zero key suffices, since the layer only has to
   * refuse replays.
   */
  get gossipKeys(): Uint8Array[] {
    const keys = this.#derived('gossip')
    return keys.length === 0 && this.#peerKeys !== undefined ? [new Uint8Array(KEY_BYTES)] : keys
  }

  get areSealed(): boolean {
    return this.#keys.length > 0
  }

  /** Returns undefined if datagrams are plaintext or the peer has not sent its key yet. */
  keyFor(peerId: string | undefined): Uint8Array | undefined {
    return this.#peerKeys === undefined ? this.#keys[0] : this.#peerKeys.get(peerId ?? '')
  }

  readonly send = (to: Address, bytes: Uint8Array): void => {
    if (!this.areSealed) return this.#ports.sendDatagram(to, bytes)
    const { pool, wake } = this.#deps
    const key = this.keyFor(pool.idAt(to))
    if (key !== undefined)
      return this.#ports.sendDatagram(
        to,
        sealDatagram(bytes, key, this.#ports.randomBytes(SALT_BYTES), CIPHERS),
      )
    pool.sendToAddress(to, verbs.datagram, [], Buffer.from(bytes))
    wake()
  }

  /** Decrypts a datagram. If it is invalid, counts it as dropped and returns undefined. */
  open(bytes: Uint8Array): Uint8Array | undefined {
    const isSealed = isSealedDatagram(bytes)
    const content = this.areSealed || isSealed ? openDatagram(bytes, this.#keys) : bytes
    if (content === undefined)
      this.#deps.membership.messenger.counters.dropped[isSealed ? 'sealed' : 'plain']++
    return content
  }

  onLinkUp(link: PeerChannel): void {
    if (this.#peerKeys !== undefined) link.send(verbs.datagramKey, [this.#keys[0]!])
  }

  onLinkDown(peerId: string): void {
    if (this.#peerKeys?.delete(peerId)) this.#deps.onDatagramKeys()
  }

  #derived(purpose: 'datagrams' | 'gossip'): Uint8Array[] {
    return this.#deps.settings.keys.all.map(({ root }) => derive(root, purpose))
  }

  #onKeys(): void {
    const { keyring } = this.#deps.membership
    const ids = this.gossipKeys.map((key) => {
      const result = keyring.install(key)
      if (!result.isDone) throw new Error(result.why)
      return result.id
    })
    keyring.use(ids[0]!)
    for (const { id } of keyring.list()) if (!ids.includes(id)) keyring.remove(id)
    if (this.#peerKeys === undefined) this.#keys = this.#derived('datagrams')
    this.#deps.onDatagramKeys()
  }
}
