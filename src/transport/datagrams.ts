/**
 * Selects the keys that encrypt (seal) and decrypt (open) this node's datagrams (transport/sealed-datagram.ts).
 *
 * - With a mesh secret, its first key encrypts and any of its keys decrypts.
 * - With `tls-cluster yes`, each process generates a random key and sends it over its links. Peers encrypt with the
 *   receiver's key, and tunnel their gossip over the link until they have it.
 * - With both, the two keys are combined, so a peer whose secret was removed cannot use a key that it received earlier.
 * - With neither, datagrams are plaintext.
 *
 * This is the only encryption layer. Inside it, gossip binds each packet to its receiver and refuses replays.
 */

import { Buffer } from 'node:buffer'
import { createHmac } from 'node:crypto'
import type { Address, GossipPorts } from '../../gossip/index.ts'
import type { PeerChannel } from './link-ports.ts'
import type { MeshKeys } from './mesh-keys.ts'
import { derive } from './mesh-keys.ts'
import type { Pool } from './pool.ts'
import { CIPHERS, isSealedDatagram, openDatagram, SALT_BYTES, sealDatagram } from './sealed-datagram.ts'
import type { Verbs } from './verb-handlers.ts'
import { verbs } from './verbs.ts'

export interface DatagramCallbacks {
  /** Receives a gossip datagram that arrived over a link. */
  onTunneled(from: Address, bytes: Uint8Array): void
  onDropped(reason: 'unencrypted' | 'undecryptable'): void
  /** Called when `keyFor` has changed. */
  onDatagramKeys(): void
}

export interface DatagramsDeps extends DatagramCallbacks {
  readonly handlers: Verbs
  readonly pool: Pool
  readonly settings: { readonly hasCertificates: boolean; readonly keys: MeshKeys }
  wake(): void
}

type Ports = Pick<GossipPorts, 'randomBytes' | 'sendDatagram'>

const KEY_BYTES = 32

export class MeshDatagrams {
  readonly #deps: DatagramsDeps
  readonly #ports: Ports
  /** Decryption keys. */
  #keys: readonly Uint8Array[] = []
  /** One key for each mesh secret. */
  #secretKeys: readonly Uint8Array[] = []
  /** With tls-cluster: the random key of this process. */
  readonly #processKey: Uint8Array | undefined
  /** With tls-cluster: the keys of the linked peers, by id. */
  readonly #peerKeys: Map<string, Uint8Array> | undefined

  constructor(deps: DatagramsDeps, ports: Ports) {
    const { handlers, settings } = deps
    this.#deps = deps
    this.#ports = ports
    this.#peerKeys = settings.hasCertificates ? new Map() : undefined
    this.#processKey = settings.hasCertificates ? ports.randomBytes(KEY_BYTES) : undefined
    this.#deriveKeys()
    settings.keys.onChange(() => this.#onKeys())
    handlers.bind('datagram', ({ peer }, { body }) => deps.onTunneled(peer.address, body))
    if (!settings.hasCertificates) return
    handlers.bind('datagram-key', ({ peer }, { fields }) => {
      if (!deps.pool.isUp(peer.id)) return
      const [key] = fields
      this.#peerKeys!.set(peer.id, key)
      deps.onDatagramKeys()
    })
  }

  get areSealed(): boolean {
    return this.#keys.length > 0
  }

  /** Returns undefined if datagrams are plaintext or the peer has not sent its key yet. */
  keyFor(peerId: string | undefined): Uint8Array | undefined {
    if (this.#peerKeys === undefined) return this.#keys[0]
    const peerKey = this.#peerKeys.get(peerId ?? '')
    return peerKey && this.#withSecrets(peerKey)[0]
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

  /** Gossip and heartbeats follow a relayed link, so that membership sees the same connectivity as replication. */
  readonly sendGossip = (to: Address, bytes: Uint8Array): void => {
    const { pool } = this.#deps
    const link = pool.upLink(pool.idAt(to) ?? '')
    if (link?.isRelayed) link.send(verbs.datagram, [], Buffer.from(bytes))
    else this.send(to, bytes)
  }

  /** Decrypts a datagram. If it is invalid, counts it as dropped and returns undefined. */
  open(bytes: Uint8Array): Uint8Array | undefined {
    const isSealed = isSealedDatagram(bytes)
    const content = this.areSealed || isSealed ? openDatagram(bytes, this.#keys) : bytes
    if (content === undefined) this.#deps.onDropped(isSealed ? 'undecryptable' : 'unencrypted')
    return content
  }

  onLinkUp(link: PeerChannel): void {
    if (this.#processKey !== undefined) link.send(verbs.datagramKey, [this.#processKey])
  }

  onLinkDown(peerId: string): void {
    if (this.#peerKeys?.delete(peerId)) this.#deps.onDatagramKeys()
  }

  #deriveKeys(): void {
    const processKey = this.#processKey
    this.#secretKeys = this.#deps.settings.keys.all.map(({ root }) => derive(root, 'datagrams'))
    this.#keys = processKey === undefined ? this.#secretKeys : this.#withSecrets(processKey)
  }

  #withSecrets(processKey: Uint8Array): Uint8Array[] {
    if (this.#secretKeys.length === 0) return [processKey]
    return this.#secretKeys.map((key) => createHmac('sha256', key).update(processKey).digest())
  }

  #onKeys(): void {
    this.#deriveKeys()
    this.#deps.onDatagramKeys()
  }
}
