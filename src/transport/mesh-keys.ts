/**
 * Mesh keys [Machine + rule]: the keys with which a node proves itself and encrypts. It uses the first one and accepts all, so
 * they can be rotated while the mesh runs.
 *
 *   secret --scrypt--> root --HKDF--> id | PSK of TLS | proof in the handshake | datagrams | gossip | stored secrets
 *                        `---HKDF(user)--> root of an edge key --HKDF--> PSK of TLS | proof in the handshake
 *
 * No arrow can be followed backwards: an edge key reveals neither the secret, nor the keys of datagrams, nor the key of another
 * user. Data nodes store no edge keys. They derive one when an edge node names it.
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

type Purpose = 'id' | 'tls' | 'proof' | 'datagrams' | 'gossip' | 'stored secrets' | `edge ${string}`

export function derive(root: Buffer, purpose: Purpose): Buffer {
  return Buffer.from(hkdfSync('sha256', root, '', `hypercache-mesh 1 ${purpose}`, 32))
}

export function meshKeyOf(root: Buffer): MeshKey {
  return { id: derive(root, 'id').toString('hex', 0, 4), edgeUser: undefined, root }
}

export function edgeKeyOf({ id, root }: MeshKey, edgeUser: string): MeshKey {
  return { id, edgeUser, root: derive(root, `edge ${hashOfUser(edgeUser)}`) }
}

/** TLS sends it in the clear, so it holds only a hash of the user. */
export function pskIdentityOf({ edgeUser, id }: MeshKey): string {
  return edgeUser === undefined ? id : `${id}.${hashOfUser(edgeUser)}`
}

/** The id of a node with an edge key ends with a hash of its user. So it cannot pose as a data node, or as a node of another user. */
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

  /** Empty: the mesh has no secret. */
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

  /** The key that a dialler has named; undefined: this node does not accept it. */
  find(id: string, edgeUser: string | undefined): MeshKey | undefined {
    const key = this.#all.find((one) => one.id === id && one.edgeUser === undefined)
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
