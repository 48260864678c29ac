/**
 * Buffers input from a file or replication stream and incrementally parses RDB records from it.
 */
import { withView } from '../../../resp/index.ts'
import { RdbError, RdbReader } from '../../store/rdb/rdb-bytes.ts'
import { type FileKey, RdbFileReader, type RdbRecord } from '../../store/rdb/rdb-file.ts'
import { VALUE_BYTES_MAX } from '../../store/rdb/value-digest.ts'
import { TransferError } from './server.ts'

/** Reads into the buffer and returns the byte count. Returns 0 at end of input, or if nothing arrives within `waitMs`. */
export type Read = (into: Buffer, waitMs?: number) => Promise<number>

export const CHUNK_BYTES = 2 ** 20
/**
 * A page also ends at a chunk boundary. With smaller pages, the mesh would sit idle whenever this process is
 * descheduled.
 */
const PAGE_KEYS_MAX = 6000
/** Maximum size of a record or command. */
const WINDOW_BYTES_MAX = 2 ** 30
/** A replication stream has no EOF after the RDB data, so read-ahead needs a timeout. */
const READ_AHEAD_TIMEOUT_MS = 100

export class Input {
  /** The unconsumed input is bytes[position, end). Buffered bytes are never overwritten, so views of them stay valid. */
  bytes = Buffer.alloc(0)
  position = 0
  end = 0
  #dropped = 0
  readonly #read: Read

  constructor(read: Read) {
    this.#read = read
  }

  static ofChunks(chunks: AsyncIterable<Buffer>): Input {
    const iterator = chunks[Symbol.asyncIterator]()
    let rest: Buffer = Buffer.alloc(0)
    return new Input(async (into) => {
      while (rest.length === 0) {
        const { done, value } = await iterator.next()
        if (done) return 0
        rest = value
      }
      const count = rest.copy(into)
      rest = rest.subarray(count)
      return count
    })
  }

  /** Total number of bytes consumed. */
  get offset(): number {
    return this.#dropped + this.position
  }

  /** Reads more input. Returns false at end of input or on timeout. */
  async more(waitMs?: number): Promise<boolean> {
    if (this.end === this.bytes.length) {
      const rest = this.bytes.subarray(this.position)
      if (rest.length >= WINDOW_BYTES_MAX)
        throw new TransferError('a value is longer than 1 GiB, or its length is corrupt')
      this.bytes = withView(
        Buffer.allocUnsafeSlow(Math.min(Math.max(CHUNK_BYTES, 2 * rest.length), WINDOW_BYTES_MAX)),
      )
      this.#dropped += this.position
      this.position = 0
      this.end = rest.copy(this.bytes)
    }
    const count = await this.#read(this.bytes.subarray(this.end), waitMs)
    this.end += count
    return count > 0
  }

  /** Reads until `count` bytes are available. Returns false at end of input or on timeout. */
  async has(count: number, waitMs?: number): Promise<boolean> {
    while (this.end - this.position < count) if (!(await this.more(waitMs))) return false
    return true
  }
}

/** The input ended in the middle of the RDB data. */
export class TruncatedInput extends TransferError {}

/**
 * Yields the keys in pages, each from a single database. Other records are passed to `onOther`. A 'short' parse error
 * only means that more input is needed.
 */
export async function* keysOf(
  input: Input,
  onOther: (record: RdbRecord) => Promise<unknown> | undefined = () => undefined,
  checksValues = false,
): AsyncIterable<FileKey[]> {
  const file = new RdbFileReader(checksValues)
  let page: FileKey[] = []
  for (;;) {
    const reader = new RdbReader(input.bytes, input.position, input.end, VALUE_BYTES_MAX)
    const record = file.next(reader)
    input.position = reader.position
    const isKey = !(record instanceof RdbError) && record.kind === 'key'
    const endsPage = isKey
      ? record.database !== page[0]?.database
      : record instanceof RdbError || record.kind === 'end'
    if (page.length === PAGE_KEYS_MAX || (page.length > 0 && endsPage)) {
      yield page
      page = []
    }
    if (record instanceof RdbError) await awaitMoreInput(input, record)
    else if (record.kind === 'key') page.push(record)
    else if (record.kind === 'end') return
    else if (record.kind !== 'other') await onOther(record)
  }
}

async function awaitMoreInput(input: Input, { fault, message }: RdbError): Promise<void> {
  const text = `the RDB data cannot be read at byte ${input.offset}: ${message}`
  if (fault !== 'short') throw new TransferError(text)
  // Each attempt reparses the value from its start, so try to double the buffered input first to avoid quadratic time.
  const count = input.end - input.position
  if (!(await input.more())) throw new TruncatedInput(text)
  if (count > CHUNK_BYTES) await input.has(Math.min(2 * count, WINDOW_BYTES_MAX), READ_AHEAD_TIMEOUT_MS)
}
