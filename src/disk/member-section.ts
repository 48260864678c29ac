/**
 * Stores which member this node is, and what it knows of the identities of the others, as JSON.
 *
 * A node may restart as the same member only if it still has everything that it has acknowledged. `isDurable` is the promise
 * that it has. It is withdrawn, and that is synced, before the node acknowledges anything without a sync.
 */
import type { KnownIdentities } from '../mesh/replication/members/member-identities.ts'
import type { ShardHost } from '../mesh/replication/shard-host.ts'
import { text } from '../mesh/replication/wire/codec.ts'
import type { ByteReader, ByteWriter } from '../store/byte-writer.ts'
import type { HashSecret } from '../store/index/hash-slot.ts'
import type { Keyspace } from '../store/keyspace.ts'
import type { Section } from './operations.ts'

export interface StoredMember {
  /** The mesh to which the shards and the keys belong. */
  readonly meshId: number
  readonly storageId: number
  readonly isDurable: boolean
  readonly identities: KnownIdentities
  /** All copies of a shard hash their keys with the same secret. */
  readonly secret: HashSecret
}

export interface MemberSectionDeps {
  readonly host: ShardHost
  readonly space: Keyspace
  meshId(): number
  isDurable(): boolean
}

export class MemberSection implements Section {
  readonly name = 'member'
  /** As of the last time that the section was read or written. */
  stored: StoredMember | undefined
  readonly #deps: MemberSectionDeps
  #identitiesVersion = -1

  constructor(deps: MemberSectionDeps) {
    this.#deps = deps
  }

  get hasChanged(): boolean {
    const { host, isDurable, meshId } = this.#deps
    return (
      this.stored?.storageId !== host.links.storageId ||
      this.stored.meshId !== meshId() ||
      this.stored.isDurable !== isDurable() ||
      this.#identitiesVersion !== host.identities.version
    )
  }

  write(out: ByteWriter): void {
    const { host, isDurable, meshId, space } = this.#deps
    this.#identitiesVersion = host.identities.version
    this.stored = {
      meshId: meshId(),
      storageId: host.links.storageId,
      isDurable: isDurable(),
      identities: host.identities.known,
      secret: space.secret,
    }
    text.write(out, JSON.stringify(this.stored))
  }

  read(input: ByteReader): void {
    this.stored = JSON.parse(text.read(input)) as StoredMember
    this.#deps.host.store.adoptSecret(this.stored.secret)
  }

  onLoaded(): void {}
}
