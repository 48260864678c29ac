/**
 * Mesh secret [Rule]: the secret that nodes prove to each other, and the key that seals their gossip.
 *
 *   mesh-secret                 used as given; peers on other machines may connect
 *   requirepass and no secret   a key derived from the password at start; only peers on this machine may connect
 *   neither                     no proof; only peers on this machine may connect
 *
 * A password on the client port must not be bypassed through the bus port. Passwords are short, so each guess has to be
 * expensive (scrypt). A mesh-secret is long enough without that.
 */
import { createHash, scryptSync } from 'node:crypto'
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
  const password = config.text('requirepass')
  const secret = given !== '' || password === '' ? given : stretched(password, config.text('mesh-name'))
  return { secret, gossipKeys: gossipKeysOf(secret), isForOtherMachines: given !== '' }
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
    ? 'requirepass now protects the client port, but not the bus port: until this node is started with a password or a mesh-secret, any program on this machine can join its mesh'
    : 'requirepass was changed for clients only: nodes of this mesh authenticate with the password they were started with, so a node that is started with the new one cannot join until all are restarted with it; use a mesh-secret to avoid this'
}
