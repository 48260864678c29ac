/**
 * TLS 1.3 for peer links, on top of the sockets from tcp.ts. Both sides authenticate with a pre-shared key (PSK), or
 * with a certificate under `tls-cluster yes`. Handshakes provide forward secrecy: a secret leaked later cannot decrypt
 * recorded traffic.
 *
 * The `Wire` (the connection as the link sees it) is created together with its socket, so the pool's limits and
 * deadlines also cover the TLS handshake. Each accepted socket gets its own TLS server, which has only the current keys
 * and certificates and cannot resume earlier sessions. `guard` wraps callbacks so that an exception stops only the
 * node, not its host process.
 */
import { Buffer } from 'node:buffer'
import { constants } from 'node:crypto'
import type { Duplex } from 'node:stream'
import type { SecureContext, TLSSocket, TlsOptions } from 'node:tls'
import { withView } from '../../resp/index.ts'
import type { Guard } from '../runtime/assertion.ts'
import { socketIo } from '../runtime/tuning/sockets.ts'
import type { Credentials, Tls } from './certificate-files.ts'
import { frameOf, HeaderCodec, TLS_HANDSHAKE } from './frame.ts'
import { EMPTY_BODY } from './link-ports.ts'
import { derive, type MeshKeys, pskIdentityOf } from './mesh-keys.ts'
import { closeReasonOf, type Encryption, endSocket } from './tcp.ts'
import { verbs } from './verbs.ts'
import type { Wire, WireCloseReason, WireEvents } from './wires.ts'

const COMMON = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  secureOptions: constants.SSL_OP_NO_TICKET,
  // We verify the peer ourselves before any data flows, because Node.js would close the socket without giving a reason.
  rejectUnauthorized: false,
} as const
/** Without `ca`, Node.js trusts the public CAs. PSKs do not work with the SHA-384 cipher suite. */
const WITH_PSK = { ...COMMON, ca: [], ciphers: 'TLS_AES_128_GCM_SHA256' }
/** Output up to this size is copied, so the caller can reuse its buffer and keep writing. */
const COPIED_BYTES_MAX = 256 * 1024
/** TLS encrypts each write in full into its own buffer, so large writes are split into chunks. */
const WRITE_CHUNK_BYTES = 1024 * 1024

export class TlsEncryption implements Encryption {
  readonly #tls: Tls
  readonly #keys: MeshKeys
  readonly #certificates: { readonly current: Credentials } | undefined
  readonly #guard: Guard
  /** Shared read buffer, sized for the largest TLS record. */
  readonly #chunk = withView(Buffer.allocUnsafeSlow(16384))
  #pskContext: SecureContext | undefined

  /** With `certificates`, the keys are not used for TLS, but the link handshake still verifies them. */
  constructor(
    tls: Tls,
    keys: MeshKeys,
    certificates: { readonly current: Credentials } | undefined,
    guard: Guard,
  ) {
    this.#tls = tls
    this.#keys = keys
    this.#certificates = certificates
    this.#guard = guard
  }

  dial(raw: Duplex, events: WireEvents): Wire {
    const wire = new TlsWire(raw, this.#guard, this.#failure())
    const key = this.#keys.first
    wire.isWrapped = true
    wire.events = events
    const onConnect = (): void => {
      if (wire.isClosed) return
      const secureContext = this.#certificates?.current.context
      const pskCallback = () => ({ identity: pskIdentityOf(key!), psk: derive(key!.root, 'tls') })
      const proof =
        secureContext === undefined
          ? { secureContext: this.#contextForPsk(), pskCallback }
          : { secureContext }
      // Node addresses change, so skip hostname verification, as Redis does.
      const socket = this.#tls.connect({
        ...COMMON,
        ...proof,
        socket: raw,
        checkServerIdentity: () => undefined,
      })
      socket.on('error', wire.onError)
      socket.once(
        'secureConnect',
        this.#guard(() => this.#admit(wire, socket) && events.onOpen()),
      )
    }
    raw.once('connect', this.#guard(onConnect))
    return wire
  }

  accept(raw: Duplex, accept: (wire: Wire) => WireEvents): void {
    const wire = new TlsWire(raw, this.#guard, this.#failure())
    wire.events = accept(wire)
    const onFirstBytes = (bytes: Buffer): void => {
      if (wire.isClosed) return
      // A plaintext hello frame starts with a zero byte (the top byte of its length).
      if (bytes[0] === 0)
        return wire.refuse(raw, this.#failure(), 'It sent plaintext, and this node encrypts its links.')
      if (bytes[0] !== TLS_HANDSHAKE) return wire.refuse(raw, 'malformed', '')
      raw.pause().unshift(bytes)
      wire.isWrapped = true
      this.#tls
        .createServer(
          this.#serverOptions(wire),
          this.#guard((socket: TLSSocket) => void this.#admit(wire, socket.on('error', wire.onError))),
        )
        .on('tlsClientError', wire.onError)
        .emit('connection', raw)
      wire.events!.onBytes(EMPTY_BODY)
    }
    raw.once('data', this.#guard(onFirstBytes))
  }

  #failure(): 'secret' | 'certificate' {
    return this.#certificates === undefined ? 'secret' : 'certificate'
  }

  #contextForPsk(): SecureContext {
    this.#pskContext ??= this.#tls.createSecureContext(WITH_PSK)
    return this.#pskContext
  }

  #serverOptions(wire: TlsWire): TlsOptions {
    if (this.#certificates !== undefined)
      return { ...this.#certificates.current.options, ...COMMON, requestCert: true }
    const pskCallback = (_socket: TLSSocket, identity: string): Buffer | null => {
      const psk = this.#keys.pskFor(identity)
      const [id] = /^[0-9a-f]{8}/.exec(identity) ?? []
      if (psk === undefined && id !== undefined)
        wire.detail = `It uses the key ${id}; this node accepts ${this.#keys.ids.join(', ')}.`
      return psk ?? null
    }
    return { ...WITH_PSK, pskCallback }
  }

  /**
   * A server that lacks the PSK could complete the handshake with any certificate, so in PSK mode the peer must not
   * present one.
   */
  #admit(wire: TlsWire, socket: TLSSocket): boolean {
    if (wire.isClosed) return false
    const hasCertificate = socket.getPeerCertificate()?.raw !== undefined
    if (this.#certificates === undefined ? !hasCertificate : hasCertificate && socket.authorized) {
      wire.open(socket, this.#chunk)
      return true
    }
    const why = hasCertificate ? `TLS reports ${socket.authorizationError}.` : 'It presented no certificate.'
    wire.refuse(
      socket,
      this.#failure(),
      this.#certificates === undefined ? 'It presented a certificate instead.' : why,
    )
    return false
  }
}

class TlsWire implements Wire {
  events: WireEvents | undefined
  binding: Buffer = EMPTY_BODY
  isClosed = false
  /** True once TLS owns the raw socket. */
  isWrapped = false
  /** For the log, if the peer is refused. */
  detail = ''
  readonly #raw: Duplex
  readonly #guard: Guard
  /** The close reason to report if the handshake fails. */
  readonly #failure: WireCloseReason
  #socket: TLSSocket | undefined
  #closeReason: WireCloseReason | undefined
  #writesCount = 0

  constructor(raw: Duplex, guard: Guard, failure: WireCloseReason) {
    this.#raw = raw
    this.#guard = guard
    this.#failure = failure
    raw.on('error', this.onError)
    const onClose = (): void => {
      this.isClosed = true
      this.events?.onClosed(this.#closeReason ?? 'closed', this.detail)
    }
    raw.on('close', guard(onClose))
  }

  /**
   * TLS passes the first write to the kernel immediately, but buffers further ones until the end of the event loop
   * iteration.
   */
  get holdsOutput(): boolean {
    return this.#writesCount > 1
  }

  readonly onError = (error: NodeJS.ErrnoException): void => {
    const isOpen = this.#socket !== undefined
    const end = closeReasonOf(error)
    if (error.code?.startsWith('ERR_SSL') || 'library' in error)
      this.#closeReason ??= isOpen ? 'damaged' : this.#failure
    // Callers treat a reset as evidence that the process exited, but a live peer may also abort a handshake.
    else this.#closeReason ??= end === 'reset' && !isOpen ? 'closed' : end
    this.#raw.destroy()
  }

  open(socket: TLSSocket, chunk: Buffer): void {
    this.#socket = socket
    this.binding = socket.exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', EMPTY_BODY)
    socketIo.read(
      socket,
      chunk,
      this.#guard((bytes: Buffer, length: number) => this.isClosed || this.events!.onBytes(bytes, length)),
    )
  }

  /** Sends a refusal frame with the reason and closes the connection. */
  refuse(socket: Duplex, end: WireCloseReason, detail: string): void {
    this.#closeReason = end
    this.detail = detail
    this.isClosed = true
    if (end !== 'malformed') socket.write(frameOf(new HeaderCodec().encode(verbs.refusal.number, 0, [end])))
    endSocket(socket.resume())
    // Report the close now, so waiting for the peer to disconnect is not counted as a handshake timeout.
    const { events } = this
    this.events = undefined
    events?.onClosed(end, detail)
  }

  write(bytes: Buffer): boolean {
    const socket = this.#socket
    if (this.isClosed || socket?.writable !== true) return false
    if (socket.writableLength + bytes.length > COPIED_BYTES_MAX) {
      this.#writeFrom(bytes, 0)
      return false
    }
    this.#writesCount++
    socket.write(socketIo.encryptsSynchronously(socket) ? bytes : Buffer.from(bytes), this.#onWritten)
    return true
  }

  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    const raw = this.#raw
    if (this.#socket !== undefined) endSocket(this.#socket)
    else if (this.isWrapped) raw.destroy()
    else endSocket(raw)
  }

  pause(): void {
    this.#socket?.pause()
  }

  resume(): void {
    this.#socket?.resume()
  }

  readonly #onWritten = (): void => void this.#writesCount--

  #writeFrom(bytes: Buffer, start: number): void {
    const end = Math.min(bytes.length, start + WRITE_CHUNK_BYTES)
    const onWritten = (error?: Error | null): void => {
      this.#writesCount--
      if (error || this.isClosed) return
      if (end < bytes.length) this.#writeFrom(bytes, end)
      else this.events!.onDrain()
    }
    this.#writesCount++
    this.#socket!.write(bytes.subarray(start, end), this.#guard(onWritten))
  }
}
