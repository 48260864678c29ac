/**
 * Holds a node's current TLS credentials and reloads them when the files or directives change, unless the new ones are
 * invalid. Open connections keep the credentials from their handshake.
 */
import type { Config } from '../config/index.ts'
import { tlsDirectives } from '../config/tls-directives.ts'
import type { Log } from '../runtime/log/log.ts'
import type { TimerGroup } from '../runtime/scheduling/timers.ts'
import {
  type Credentials,
  fingerprintFiles,
  needsCertificates,
  readCredentials,
  type Tls,
} from './certificate-files.ts'
import { DAY_MS, expiryProblems } from './certificate-problems.ts'

/** Unlike file watching, polling works on every file system and through symlinks. */
const POLL_INTERVAL_MS = 1000

/** Resolves to undefined if the node needs no certificates. Rejects if it needs them and they are invalid. */
export async function openCertificates(
  config: Config,
  log: Log,
  timers: Pick<TimerGroup, 'after'>,
): Promise<Certificates | undefined> {
  if (!needsCertificates(config)) return undefined
  const certificates = new Certificates(config, log.child('tls'), await import('node:tls'))
  const poll = (): void => {
    certificates.poll(Date.now())
    timers.after(POLL_INTERVAL_MS, poll)
  }
  poll()
  return certificates
}

export class Certificates {
  readonly tls: Tls
  current: Credentials
  /** Why the files currently on disk are not in use; empty if they are. */
  problem = ''
  readonly #config: Config
  readonly #log: Log
  readonly #listeners: (() => void)[] = []
  #filesFingerprint: string
  #lastFailure = ''
  #warnedMs = -Infinity

  constructor(config: Config, log: Log, tls: Tls) {
    this.tls = tls
    this.#config = config
    this.#log = log
    this.#filesFingerprint = fingerprintFiles(config)
    const first = readCredentials(config, tls)
    if (typeof first === 'string') throw new Error(first)
    this.current = first
    config.onApply(
      tlsDirectives.map(({ name }) => name),
      () => this.#reload(Date.now()),
    )
  }

  /** Calls `listener` whenever `current` is replaced. */
  onReload(listener: () => void): void {
    this.#listeners.push(listener)
  }

  poll(nowMs: number): void {
    const failure =
      fingerprintFiles(this.#config) === this.#filesFingerprint ? '' : (this.#reload(nowMs) ?? '')
    // A key and its certificate are often not replaced atomically, so report a failure only when it is seen twice.
    if (failure === '') this.problem = ''
    else if (failure === this.#lastFailure && failure !== this.problem) {
      this.problem = failure
      const message = `the new TLS files cannot be used, so the old certificate stays in use: ${failure}`
      this.#log.report('warning', 'certificate-not-reloaded', message)
    }
    this.#lastFailure = failure
    if (nowMs - this.#warnedMs < DAY_MS) return
    for (const { advice, text } of expiryProblems(this.current, nowMs)) {
      this.#warnedMs = nowMs
      this.#log.report('warning', 'certificate-expires', `${text} ${advice}`)
    }
  }

  /** Returns an error message if the old credentials remain in use. */
  #reload(nowMs: number): string | undefined {
    const filesFingerprint = fingerprintFiles(this.#config)
    const next = readCredentials(this.#config, this.tls)
    if (typeof next === 'string') return next
    const { fingerprint256, serialNumber, validFrom, validTo } = next.certificate
    if (fingerprint256 !== this.current.certificate.fingerprint256) {
      if (next.expiresMs < nowMs) return 'tls-cert-file: a certificate in it has expired'
      if (next.startsMs > nowMs) return `tls-cert-file: the certificate is not valid before ${validFrom}`
      this.#warnedMs = -Infinity
    }
    this.current = next
    this.#filesFingerprint = filesFingerprint
    this.problem = ''
    const message = `the TLS files were reloaded: the certificate ${serialNumber} is valid until ${validTo}`
    this.#log.report('notice', 'certificate-reloaded', message)
    for (const listener of this.#listeners) listener()
    return undefined
  }
}
