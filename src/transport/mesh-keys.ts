/**
 * The keys a node uses for authentication and encryption. It uses the first and accepts all, which allows rotation
 * without downtime.
 *
 *   secret --scrypt--> root --HKDF--> id | TLS PSK | handshake proof | datagrams | stored secrets
 *                        `---HKDF(user)--> edge key root --HKDF--> TLS PSK | handshake proof
 *
 * An edge key is a credential for an edge node, limited to one ACL user. Every derivation is one-way: an edge key does
 * not reveal the secret, the datagram keys or another user's key. Data nodes do not store edge keys; they derive them
 * on demand when an edge node connects.
 */
import { Buffer } from 'node:buffer'
import { createHash, hkdfSync } from 'node:crypto'

export interface MeshKey {
  /** Public: eight hex digits. An edge key has the id of the key from which it was derived. */
  readonly id: string
  /** The ACL user to which an edge key is bound. */
  readonly edgeUser: string | undefined
  readonly root: Buffer
}

type Purpose = 'id' | 'tls' | 'proof' | 'datagrams' | 'stored secrets' | `edge ${string}`

export function derive(root: Buffer, purpose: Purpose): Buffer {
  return Buffer.from(hkdfSync('sha256', root, '', `hypercache-mesh 1 ${purpose}`, 32))
}

export function meshKeyOf(root: Buffer): MeshKey {
  return { id: derive(root, 'id').toString('hex', 0, 4), edgeUser: undefined, root }
}

export function edgeKeyOf({ id, root }: MeshKey, edgeUser: string): MeshKey {
  return { id, edgeUser, root: derive(root, `edge ${hashOfUser(edgeUser)}`) }
}

/** TLS sends the PSK identity in the clear, so it contains only a hash of the user name. */
export function pskIdentityOf({ edgeUser, id }: MeshKey): string {
  return edgeUser === undefined ? id : `${id}.${hashOfUser(edgeUser)}`
}

/**
 * The ID of a node with an edge key ends with a hash of its user, so it cannot impersonate a data node or another
 * user's node.
 */
export function edgeIdOf(id: string, edgeUser: string): string {
  return id.slice(0, 24) + hashOfUser(edgeUser).slice(0, 16)
}

function hashOfUser(user: string): string {
  return createHash('sha256').update(user, 'latin1').digest('hex')
}

export class MeshKeys {
  #all: readonly MeshKey[]
  readonly #listeners: (() => void)[] = []

  constructor(all: readonly MeshKey[] = []) {
    this.#all = all
  }

  /** Empty if the mesh has no secret. */
  get all(): readonly MeshKey[] {
    return this.#all
  }

  get first(): MeshKey | undefined {
    return this.#all[0]
  }

  get ids(): string[] {
    return this.#all.map(({ id }) => id)
  }

  has(id: string): boolean {
    return this.#all.some((key) => key.id === id)
  }

  /** Returns the key requested by a dialer, or undefined if this node does not accept it. */
  find(id: string, edgeUser: string | undefined): MeshKey | undefined {
    const key = this.#all.find((candidate) => candidate.id === id && candidate.edgeUser === undefined)
    return key === undefined || edgeUser === undefined ? key : edgeKeyOf(key, edgeUser)
  }

  pskFor(identity: string): Buffer | undefined {
    const [, id = '', hash] = /^(\w+)(?:\.(\w{64}))?$/.exec(identity) ?? []
    const root = this.find(id, undefined)?.root
    return root && derive(hash === undefined ? root : derive(root, `edge ${hash}`), 'tls')
  }

  replace(all: readonly MeshKey[]): void {
    this.#all = all
    for (const listener of this.#listeners) listener()
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }
}
