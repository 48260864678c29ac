/**
 * Compresses large HTTP responses with node:zlib, which is loaded on first use.
 *
 * Responses never queue for compression. Small bodies are compressed synchronously and large ones in the thread pool.
 * At the concurrency limit, a large body is sent uncompressed. This bounds memory and keeps threads free for DNS
 * lookups. `guard` wraps callbacks so that an exception stops only the node, not its host process.
 */
import { Buffer } from 'node:buffer'
import type { Config } from '../config/index.ts'
import type { Guard } from '../runtime/assertion.ts'
import { type Coding, codingOf } from './protocol/negotiation.ts'
import type { HttpHead, HttpResponse, Respond } from './route.ts'

/** Compressing this much takes less than a millisecond. */
export const SYNC_BYTES_MAX = 32_768
export const ASYNC_JOBS_MAX = 2

interface Compressor {
  readonly options: object
  compressSync(plain: Buffer, options: object): Buffer
  compressAsync(plain: Buffer, options: object, onDone: (error: Error | null, body: Buffer) => void): void
}

/** Uses the fastest levels that still compress well, because a cache needs low latency. */
function compressorOf(coding: Coding, length: number): Compressor {
  const zlib = process.getBuiltinModule('node:zlib')
  // Each chunk of output is one more trip to the thread pool.
  const chunkSize = length > SYNC_BYTES_MAX ? 262_144 : 8192
  const options = { chunkSize, level: 1, params: { [zlib.constants.BROTLI_PARAM_QUALITY]: 1 } }
  return coding === 'br'
    ? { options, compressSync: zlib.brotliCompressSync, compressAsync: zlib.brotliCompress }
    : { options, compressSync: zlib.gzipSync, compressAsync: zlib.gzip }
}

export class Compression {
  readonly #config: Config
  readonly #guard: Guard
  #asyncJobCount = 0

  constructor(config: Config, guard: Guard) {
    this.#config = config
    this.#guard = guard
  }

  /** Calls `send` exactly once, possibly synchronously. The body of `response` is valid only during the call. */
  compress(response: HttpResponse, head: HttpHead, send: Respond): void {
    const mode = this.#config.text('http-compression')
    if (mode === 'no' || (response.hasSeveralReplies && mode !== 'all')) return send(response)
    const headers = { ...response.headers, vary: 'accept, accept-encoding' }
    const coding = head.method === 'HEAD' ? undefined : codingOf(head)
    const isLong = response.body!.length > SYNC_BYTES_MAX
    if (coding === undefined || (isLong && this.#asyncJobCount >= ASYNC_JOBS_MAX))
      return send({ ...response, headers })
    const plain = Buffer.from(response.body!)
    const sendShorter = (error: Error | null, body: Buffer): void => {
      if (error !== null || body.length >= plain.length) send({ ...response, body: plain, headers })
      else send({ ...response, body, headers: { ...headers, 'content-encoding': coding } })
    }
    const { compressSync, compressAsync, options } = compressorOf(coding, plain.length)
    if (!isLong) return sendShorter(null, compressSync(plain, options))
    const onDone = (error: Error | null, body: Buffer): void => {
      this.#asyncJobCount--
      sendShorter(error, body)
    }
    compressAsync(plain, options, this.#guard(onDone))
    this.#asyncJobCount++
  }
}
