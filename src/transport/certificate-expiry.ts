/**
 * Certificate expiry [Rule]: when the log and the doctor warn that a certificate ends.
 */
export const DAY_MS = 86_400_000
const WARNING_MS = 14 * DAY_MS

export interface Lifetime {
  readonly startsMs: number
  /** When the first of the certificates in tls-cert-file expires. */
  readonly expiresMs: number
  /** When the last CA expires; Infinity: there is none. */
  readonly authoritiesExpireMs: number
}

/** Certificates for a few days are renewed by a program, usually after two thirds of their life. Until then all is well. */
export function expiryWarning(lifetime: Lifetime, nowMs: number): string | undefined {
  const { authoritiesExpireMs, expiresMs, startsMs } = lifetime
  if (expiresMs - nowMs < Math.min(WARNING_MS, (expiresMs - startsMs) / 4))
    return `the certificate in tls-cert-file ${ending(expiresMs - nowMs)}: replace the file, which needs no restart`
  if (authoritiesExpireMs - nowMs < WARNING_MS)
    return `the last CA of this node ${ending(authoritiesExpireMs - nowMs)}: add a new one to tls-ca-cert-file`
  return undefined
}

function ending(leftMs: number): string {
  return leftMs < 0 ? 'has expired' : `expires in ${(leftMs / DAY_MS).toFixed(1)} days`
}
