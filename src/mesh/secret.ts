/**
 * Mesh secret [Rule]: the secret that nodes prove to each other, and the key that seals their gossip.
 *
 *   mesh-secret                 used as given; peers on other machines may connect
 *   requirepass and no secret   a key derived from the password at start, or from mesh-password; only peers on this machine may connect
 *   neither                     no proof; only peers on this machine may connect
 *
 * A password on the client port must not be bypassed through the bus port. Passwords are short, so each guess has to be
 * expensive (scrypt). A mesh-secret is long enough without that.
 */
import { createCipheriv, createDecipheriv, createHash, createHmac, scryptSync } from 'node:crypto'
import type { Config } from '../config/index.ts'

export interface MeshSecret {
  /** Empty: no secret. */
  readonly secret: string
  /** Keys that seal gossip; none without a secret. */
  readonly gossipKeys: readonly Uint8Array[]
  /** True if peers on other machines may connect. */
  readonly isForOtherMachines: boolean
}

/** 16 MiB and about 60 ms of processor time per guess, and once per start with a password but no secret. */
const STRETCH = { N: 2 ** 14, r: 8, p: 1 } as const
const KEY_BYTES = 32

export function meshSecret(config: Config): MeshSecret {
  const given = config.text('mesh-secret')
  const password = meshPassword(config)
  const secret = given !== '' || password === '' ? given : stretched(password, config.text('mesh-name'))
  return { secret, gossipKeys: gossipKeysOf(secret), isForOtherMachines: given !== '' }
}

/** It counts only as it is at start. */
export function meshPassword(config: Config): string {
  return config.text(config.source('mesh-password') === 'default' ? 'requirepass' : 'mesh-password')
}

/** The mesh name is the salt: apart from the password it is the only value that all nodes of a mesh share. */
function stretched(password: string, meshName: string): string {
  return scryptSync(password, `hypercache requirepass\0${meshName}`, KEY_BYTES, STRETCH).toString('base64')
}

/** Derived from the secret, so that a leaked gossip key does not reveal it. */
function gossipKeysOf(secret: string): Uint8Array[] {
  return secret === '' ? [] : [createHash('sha256').update('gossip\0').update(secret).digest()]
}

/** Warning for an operator who changes requirepass while the node runs; undefined: none is needed. */
export function passwordNotice({ isForOtherMachines, secret }: MeshSecret): string | undefined {
  if (isForOtherMachines) return undefined
  return secret === ''
    ? 'requirepass now protects the client port, but not the bus port: until all nodes are started with a password or a mesh-secret, any program on this machine can join the mesh. A node that is started with the password needs mesh-password "" to join, which CONFIG REWRITE writes'
    : 'requirepass was changed for clients only: nodes of this mesh go on proving the password they were started with. A node that is started with the new one needs the former one as mesh-password, which CONFIG REWRITE writes'
}

const [NONCE_BYTES, TAG_BYTES] = [12, 16]

/** Links are not encrypted, so a password or token is sealed for its way. The nonce follows from the text: no two texts share one. */
export function sealed(text: string, { secret }: MeshSecret): string {
  const nonce = keyOf(secret, `nonce\0${text}`).subarray(0, NONCE_BYTES)
  const cipher = createCipheriv('aes-256-gcm', keyOf(secret, 'directives'), nonce)
  return Buffer.concat([nonce, cipher.update(text, 'latin1'), cipher.final(), cipher.getAuthTag()]).toString(
    'latin1',
  )
}

/** Undefined: the text was not sealed with this secret. */
export function unsealed(text: string, { secret }: MeshSecret): string | undefined {
  const bytes = Buffer.from(text, 'latin1')
  if (bytes.length < NONCE_BYTES + TAG_BYTES) return undefined
  const cipher = createDecipheriv('aes-256-gcm', keyOf(secret, 'directives'), bytes.subarray(0, NONCE_BYTES))
  cipher.setAuthTag(bytes.subarray(-TAG_BYTES))
  try {
    return Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]).toString(
      'latin1',
    )
  } catch {
    return undefined
  }
}

function keyOf(secret: string, purpose: string): Buffer {
  return createHmac('sha256', secret).update(purpose).digest()
}
