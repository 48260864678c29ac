/**
 * Keeps the secrets of CONFIG SET (requirepass, the HTTP tokens) off the disk in plain text. Each `CatalogEntry` is one
 * replicated setting, with its value in `source`.
 *
 * A hash would not do, because signed HTTP requests need the token itself. So a secret is encrypted with a key that is
 * derived from the mesh-secret, or without one from the password with which the node was started. A node that has
 * neither stores only the fact that there was a value.
 */
import { findDirective } from '../config/directives.ts'
import type { CatalogEntry } from '../redis/scripting/catalog.ts'
import type { Log } from '../runtime/log/log.ts'
import { derive, type MeshKeys } from '../transport/mesh-keys.ts'
import { CIPHERS, openDatagram, SALT_BYTES, sealDatagram } from '../transport/sealed-datagram.ts'
import type { CatalogCodec } from './sections.ts'

export interface StoredSecretsPorts {
  readonly keys: MeshKeys
  readonly log: Log
  secret32(): number
  /** Called when the files contain a secret that is encrypted with a key that is being retired. */
  requestSnapshot(): void
}

/** Followed by the ciphertext, or by nothing if there was no key. */
const SEALED = '\0sealed\0'

export class StoredSecrets implements CatalogCodec {
  readonly #ports: StoredSecretsPorts
  #hasSecrets = false

  constructor(ports: StoredSecretsPorts) {
    this.#ports = ports
    let keyId = ports.keys.first?.id
    ports.keys.onChange(() => {
      if (this.#hasSecrets && keyId !== ports.keys.first?.id) ports.requestSnapshot()
      keyId = ports.keys.first?.id
    })
  }

  encode(entry: CatalogEntry): CatalogEntry {
    if (!isSecret(entry)) return entry
    const [key] = this.#keys()
    if (key === undefined) return { ...entry, source: SEALED }
    this.#hasSecrets = true
    const salt = Int32Array.from({ length: SALT_BYTES / 4 }, () => this.#ports.secret32())
    const sealed = sealDatagram(
      Buffer.from(entry.source, 'latin1'),
      key,
      new Uint8Array(salt.buffer),
      CIPHERS,
    )
    return { ...entry, source: SEALED + Buffer.from(sealed).toString('latin1') }
  }

  onRead(entry: CatalogEntry): void {
    if (!isSecret(entry) || entry.source === SEALED) return
    this.#hasSecrets = true
    if (unseal(entry.source, this.#keys().slice(0, 1)) === undefined) this.#ports.requestSnapshot()
  }

  decode(entry: CatalogEntry): CatalogEntry | undefined {
    if (!isSecret(entry)) return entry
    const source = unseal(entry.source, this.#keys())
    if (source !== undefined) return { ...entry, source }
    this.#ports.log.warning(
      'a secret set by CONFIG SET cannot be restored from the disk, because the mesh-secret is missing or has changed: unless a running node still has it, the configured value applies',
      { directive: entry.name },
    )
    return undefined
  }

  #keys(): Buffer[] {
    return this.#ports.keys.all.map(({ root }) => derive(root, 'stored secrets'))
  }
}

function isSecret(entry: CatalogEntry): entry is CatalogEntry & { readonly source: string } {
  return Boolean(entry.source) && findDirective(entry.name)?.isSecret === true
}

function unseal(source: string, keys: readonly Buffer[]): string | undefined {
  return openDatagram(Buffer.from(source.slice(SEALED.length), 'latin1'), keys)?.toString('latin1')
}
