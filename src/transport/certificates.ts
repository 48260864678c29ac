/**
 * Certificates [Adapter]: the credentials that a node uses now. They are replaced when their files or directives change, but never
 * by broken ones. Connections that are open keep the credentials of their handshake.
 */
import type { Config } from '../config/index.ts'
import { tlsRows } from '../config/tls-rows.ts'
import type { Log } from '../log/log.ts'
import type { TimerGroup } from '../scheduling/timers.ts'
import {
  type Credentials,
  needsCertificates,
  readCredentials,
  stampOfFiles,
  type Tls,
} from './certificate-files.ts'
import { DAY_MS, expiryTroubles } from './certificate-troubles.ts'

/** Polling works on every file system and through every symbolic link. Watching does not. */
const LOOK_MS = 1000

/** Undefined if the node has no use for certificates. Rejects if it needs them and they are broken. */
export async function openCertificates(
  config: Config,
  log: Log,
  timers: Pick<TimerGroup, 'after'>,
): Promise<Certificates | undefined> {
  if (!needsCertificates(config)) return undefined
  const certificates = new Certificates(config, log.child('tls'), await import('node:tls'))
  const look = (): void => {
    certificates.look(Date.now())
    timers.after(LOOK_MS, look)
  }
  look()
  return certificates
}

export class Certificates {
  readonly tls: Tls
  current: Credentials
  /** Why the files that are there now are not in use; empty if they are. */
  problem = ''
  readonly #config: Config
  readonly #log: Log
  readonly #listeners: (() => void)[] = []
  #stamp: string
  #lastFailure = ''
  #warnedMs = -Infinity

  constructor(config: Config, log: Log, tls: Tls) {
    this.tls = tls
    this.#config = config
    this.#log = log
    this.#stamp = stampOfFiles(config)
    const first = readCredentials(config, tls)
    if (typeof first === 'string') throw new Error(first)
    this.current = first
    config.onApply(
      tlsRows.map(({ name }) => name),
      () => this.#reload(Date.now()),
    )
  }

  /** Calls `listener` each time that `current` has been replaced. */
  onReload(listener: () => void): void {
    this.#listeners.push(listener)
  }

  look(nowMs: number): void {
    const failure = stampOfFiles(this.#config) === this.#stamp ? '' : (this.#reload(nowMs) ?? '')
    // A key and its certificate are often replaced one after the other. So a failure counts when it is seen twice.
    if (failure === '') this.problem = ''
    else if (failure === this.#lastFailure && failure !== this.problem) {
      this.problem = failure
      const sentence = `the new TLS files cannot be used, so the old certificate stays in use: ${failure}`
      this.#log.report('warning', 'certificate-not-reloaded', sentence)
    }
    this.#lastFailure = failure
    if (nowMs - this.#warnedMs < DAY_MS) return
    for (const { advice, text } of expiryTroubles(this.current, nowMs)) {
      this.#warnedMs = nowMs
      this.#log.report('warning', 'certificate-expires', `${text} ${advice}`)
    }
  }

  /** Returns why the old credentials stay. */
  #reload(nowMs: number): string | undefined {
    const stamp = stampOfFiles(this.#config)
    const next = readCredentials(this.#config, this.tls)
    if (typeof next === 'string') return next
    const { fingerprint256, serialNumber, validFrom, validTo } = next.certificate
    if (fingerprint256 !== this.current.certificate.fingerprint256) {
      if (next.expiresMs < nowMs) return 'tls-cert-file: a certificate in it has expired'
      if (next.startsMs > nowMs) return `tls-cert-file: the certificate is not valid before ${validFrom}`
      this.#warnedMs = -Infinity
    }
    this.current = next
    this.#stamp = stamp
    this.problem = ''
    const sentence = `the TLS files were reloaded: the certificate ${serialNumber} is valid until ${validTo}`
    this.#log.report('notice', 'certificate-reloaded', sentence)
    for (const listener of this.#listeners) listener()
    return undefined
  }
}
