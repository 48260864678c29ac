/**
 * Certificate troubles [Rule]: what the log and the doctor say about the certificate of a node.
 */
import type { X509Certificate } from 'node:crypto'

export const DAY_MS = 86_400_000
const WARNING_MS = 14 * DAY_MS
const REPLACE = 'Replace the file: the node reloads it without a restart.'

export interface CertificateFacts {
  readonly certificate: X509Certificate
  readonly startsMs: number
  /** When the first of the certificates in tls-cert-file expires. */
  readonly expiresMs: number
  /** When the last CA expires; Infinity: there is none. */
  readonly authoritiesExpireMs: number
}

export interface CertificateTrouble {
  readonly level: 'warning' | 'problem'
  readonly text: string
  readonly advice: string
}

/** `reloadProblem`: why newer files are not in use. `announced`: the name and the address that clients get, each empty if unknown. */
export function certificateTroubles(
  facts: CertificateFacts,
  reloadProblem: string,
  announced: readonly string[],
  nowMs: number,
): CertificateTrouble[] {
  const troubles = expiryTroubles(facts, nowMs)
  const names = [...new Set(announced)].filter((name) => name !== '')
  if (names.length > 0 && !names.some((name) => hasName(facts.certificate, name)))
    troubles.push({
      level: 'warning',
      text: `its certificate is not valid for ${names.join(' or ')}, where cluster clients are sent.`,
      advice: 'Add that to the certificate, or set --advertise to a name that it has.',
    })
  if (reloadProblem !== '')
    troubles.push({
      level: 'problem',
      text: `its new files cannot be used (${reloadProblem}).`,
      advice: 'Fix them before the next restart. Until then the old certificate stays in use.',
    })
  return troubles
}

export function expiryTroubles(facts: CertificateFacts, nowMs: number): CertificateTrouble[] {
  const { authoritiesExpireMs, expiresMs, startsMs } = facts
  // A program renews certificates for a few days, usually after two thirds of their life. Until then all is well.
  const ends = [
    ['the certificate in tls-cert-file', expiresMs, Math.min(WARNING_MS, (expiresMs - startsMs) / 4)],
    ['the last CA in tls-ca-cert-file', authoritiesExpireMs, WARNING_MS],
  ] as const
  return ends.flatMap(([what, endMs, warningMs]): CertificateTrouble[] => {
    if (endMs < nowMs) return [{ level: 'problem', text: `${what} has expired.`, advice: REPLACE }]
    const text = `${what} expires in ${((endMs - nowMs) / DAY_MS).toFixed(1)} days.`
    return endMs - nowMs < warningMs ? [{ level: 'warning', text, advice: REPLACE }] : []
  })
}

function hasName(certificate: X509Certificate, name: string): boolean {
  try {
    return certificate.checkIP(name) !== undefined
  } catch {
    return certificate.checkHost(name) !== undefined
  }
}
