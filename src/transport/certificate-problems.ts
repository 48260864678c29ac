/**
 * Diagnoses problems with a node's certificate, for the log and the `doctor` command.
 */
import type { X509Certificate } from 'node:crypto'

export const DAY_MS = 86_400_000
const WARNING_MS = 14 * DAY_MS
const REPLACE = 'Replace the file: the node reloads it without a restart.'

export interface CertificateInfo {
  readonly certificate: X509Certificate
  readonly startsMs: number
  /** Earliest expiry among the certificates in tls-cert-file. */
  readonly expiresMs: number
  /** Latest expiry among the CAs, or Infinity if there are none. */
  readonly authoritiesExpireMs: number
}

export interface CertificateProblem {
  readonly level: 'warning' | 'problem'
  readonly text: string
  readonly advice: string
}

/**
 * `reloadProblem` is the reason newer files are not in use. `announced` holds the name and address advertised to
 * clients, each empty if unknown.
 */
export function certificateProblems(
  info: CertificateInfo,
  reloadProblem: string,
  announced: readonly string[],
  nowMs: number,
): CertificateProblem[] {
  const problems = expiryProblems(info, nowMs)
  const names = [...new Set(announced)].filter((name) => name !== '')
  if (names.length > 0 && !names.some((name) => hasName(info.certificate, name)))
    problems.push({
      level: 'warning',
      text: `its certificate is not valid for ${names.join(' or ')}, where cluster clients are sent.`,
      advice: 'Add that to the certificate, or set --advertise to a name that it has.',
    })
  if (reloadProblem !== '')
    problems.push({
      level: 'problem',
      text: `its new files cannot be used (${reloadProblem}).`,
      advice: 'Fix them before the next restart. Until then the old certificate stays in use.',
    })
  return problems
}

export function expiryProblems(info: CertificateInfo, nowMs: number): CertificateProblem[] {
  const { authoritiesExpireMs, expiresMs, startsMs } = info
  // Short-lived certificates are typically auto-renewed after two thirds of their lifetime, so do not warn before that.
  const ends = [
    ['the certificate in tls-cert-file', expiresMs, Math.min(WARNING_MS, (expiresMs - startsMs) / 4)],
    ['the last CA in tls-ca-cert-file', authoritiesExpireMs, WARNING_MS],
  ] as const
  return ends.flatMap(([what, endMs, warningMs]): CertificateProblem[] => {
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
