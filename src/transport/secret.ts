/**
 * Derives the node's mesh keys (transport/mesh-keys.ts) from its configuration.
 *
 *   mesh-secret              one key per line; peers on other machines may connect
 *   requirepass, no secret   one key from the startup password or mesh-password; local peers only
 *   neither                  no authentication or encryption; local peers only
 *
 * With `tls-cluster yes`, peers also need a certificate and may always be on other machines.
 *
 * The bus port must not offer a way around the client password. A single recorded handshake allows offline guessing, so
 * each guess has to be expensive (scrypt).
 */
import { Buffer } from 'node:buffer'
import { scryptSync } from 'node:crypto'
import type { Config } from '../config/index.ts'
import { edgeKeyText, readEdgeKey, secretLines } from '../config/secret-lines.ts'
import { edgeKeyOf, type MeshKey, MeshKeys, meshKeyOf } from './mesh-keys.ts'

export interface MeshSecret {
  readonly keys: MeshKeys
  /**
   * Set if this node has only an edge key: an edge node's credential, limited to this ACL user. Undefined if it is
   * fully trusted.
   */
  readonly edgeUser: string | undefined
  /** True with `tls-cluster yes`: peers authenticate with a certificate, in addition to any key. */
  readonly hasCertificates: boolean
  /** True if peers on other machines may connect. */
  readonly allowsRemotePeers: boolean
}

/** Costs 16 MiB and about 60 ms of CPU time per guess. A node pays this once per secret at startup. */
const SCRYPT_OPTIONS = { N: 2 ** 14, r: 8, p: 1 } as const
const KEY_BYTES = 32

export function meshSecret(config: Config): MeshSecret {
  const lines = secretLines(config.text('mesh-secret'))
  const deriveKey = (text: string): MeshKey => meshKeyOf(scryptSync(...scryptArgs(text, config)))
  const passwords = [meshPassword(config)].filter((password) => password !== '')
  const all =
    lines.length > 0
      ? lines.map((line) => edgeKeyFromLine(line) ?? deriveKey(line))
      : passwords.map(deriveKey)
  const hasCertificates = config.is('tls-cluster')
  const allowsRemotePeers = lines.length > 0 || hasCertificates
  return { keys: new MeshKeys(all), edgeUser: all[0]?.edgeUser, hasCertificates, allowsRemotePeers }
}

/** The arguments of scrypt. The mesh name is the salt: apart from the secret it is the only value that all nodes share. */
export function scryptArgs(text: string, config: Config) {
  return [text, `hypercache-mesh\0${config.text('mesh-name')}`, KEY_BYTES, SCRYPT_OPTIONS] as const
}

export function edgeKeyFromLine(line: string): MeshKey | undefined {
  const key = readEdgeKey(line)
  return key && { id: key.id, edgeUser: key.user, root: Buffer.from(key.hex, 'hex') }
}

export function edgeKeyLine(key: MeshKey, user: string): string {
  return edgeKeyText({ id: key.id, hex: edgeKeyOf(key, user).root.toString('hex'), user })
}

/** Only the value at startup is used for the mesh key. */
export function meshPassword(config: Config): string {
  return config.text(config.source('mesh-password') === 'default' ? 'requirepass' : 'mesh-password')
}

/** Returns the warning to log when requirepass is changed at runtime, if one is needed. */
export function passwordNotice(config: Config): string | undefined {
  if (config.text('mesh-secret') !== '') return undefined
  return meshPassword(config) === ''
    ? 'requirepass now protects the client port, but not the bus port: until all nodes are started with a password or a mesh-secret, any process on this machine can join the mesh. A node that is started with the password needs mesh-password "" to join, which CONFIG REWRITE writes if this node has peers'
    : 'requirepass was changed for clients only: nodes of this mesh still authenticate with the password they were started with. A node that is started with the new one needs the previous one as mesh-password, which CONFIG REWRITE writes if this node has peers'
}
