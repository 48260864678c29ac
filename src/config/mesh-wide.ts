/**
 * Detects mismatches in directives that must be identical on every node. Each node publishes a four-character
 * fingerprint per non-default directive, so most nodes publish nothing. Gossip carries the startup fingerprints and
 * therefore covers only immutable ('fixed') directives; the health check requests all of them.
 *
 *   fingerprint = base64(12-bit hash of the name | 12-bit hash of the value)
 */
import { createHash } from 'node:crypto'
import type { Config } from './config.ts'
import { findDirective, supportedDirectives } from './directives.ts'

const FINGERPRINT_LENGTH = 4
const FINGERPRINTS_PATTERN = /^(?:[A-Za-z0-9+/]{4}){0,32}$/

const NAMES: ReadonlyMap<number, string> = new Map(
  supportedDirectives.flatMap(({ isMeshWide, name }) => (isMeshWide ? [[hash12(name), name]] : [])),
)

function hash12(text: string): number {
  return createHash('sha256').update(text).digest().readUInt16BE(0) & 0xfff
}

export function meshWideFingerprints(config: Config, which: 'all' | 'fixed' = 'all'): string {
  let fingerprints = ''
  for (const [bits, name] of NAMES) {
    const directive = findDirective(name)!
    if (!config.differsFromDefault(directive) || (which === 'fixed' && directive.isMutable)) continue
    const fingerprint = Buffer.alloc(3)
    fingerprint.writeUIntBE(bits * 0x1000 + hash12(config.get([name])[1]!), 0, 3)
    fingerprints += fingerprint.toString('base64')
  }
  return fingerprints
}

export function areFingerprints(value: unknown): value is string {
  return typeof value === 'string' && FINGERPRINTS_PATTERN.test(value)
}

/** Returns the directives on which two nodes differ, ignoring any that this version does not know. */
export function differingDirectives(fingerprints: string, others: string): string[] {
  if (fingerprints === others) return []
  const [own, theirs] = [split(fingerprints), split(others)]
  const mismatched = [
    ...own.filter((fingerprint) => !theirs.includes(fingerprint)),
    ...theirs.filter((fingerprint) => !own.includes(fingerprint)),
  ]
  const names = mismatched.map((fingerprint) =>
    NAMES.get(Buffer.from(fingerprint, 'base64').readUInt16BE(0) >>> 4),
  )
  return [...new Set(names.filter((name) => name !== undefined))]
}

function split(fingerprints: string): string[] {
  const found: string[] = []
  for (let at = 0; at < fingerprints.length; at += FINGERPRINT_LENGTH)
    found.push(fingerprints.slice(at, at + FINGERPRINT_LENGTH))
  return found
}
