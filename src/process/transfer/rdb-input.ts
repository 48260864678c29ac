/** RDB input [Adapter]: the bytes of a file or of a replication stream as they come, and the records of an RDB file among them. */
import { withView } from '../../../resp/index.ts'
import { RdbError, RdbReader } from '../../rdb/rdb-bytes.ts'
import { type FileKey, RdbFileReader, type RdbRecord } from '../../rdb/rdb-file.ts'
import { VALUE_BYTES_MAX } from '../../rdb/value-digest.ts'
import { TransferError } from './server.ts'

/** Fills a part of the buffer, and returns its length; 0: no more bytes will come, or none has come within `waitMs`. */
export type Read = (into: Buffer, waitMs?: number) => Promise<number>

export const CHUNK_BYTES = 2 ** 20
/** A page also ends with its chunk. With smaller pages the mesh would wait whenever this process does not get a core. */
const PAGE_KEYS_MAX = 6000
/** No record and no command may be longer. */
const WINDOW_BYTES_MAX = 2 ** 30
/** A replication stream does not end behind the file. It only falls silent. */
const SILENCE_MS = 100

export class Input {
  /** What was read so far is bytes[position, end). A buffer is never written again, so its parts stay valid. */
  bytes = Buffer.alloc(0)
  position = 0
  end = 0
  #dropped = 0
  readonly #read: Read

  constructor(read: Read) {
    this.#read = read
  }

  /** The number of bytes before `position`. */
  get offset(): number {
    return this.#dropped + this.position
  }

  /** False: no more bytes will come. */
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

  /** False: fewer will come. */
  async has(count: number, waitMs?: number): Promise<boolean> {
    while (this.end - this.position < count) if (!(await this.more(waitMs))) return false
    return true
  }
}

/** The bytes have ended in the middle of the file. */
export class CutShort extends TransferError {}

/** Yields the keys in pages of one database. `onOther` gets all other records. */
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
    if (record instanceof RdbError) await awaitRest(input, record)
    else if (record.kind === 'key') page.push(record)
    else if (record.kind === 'end') return
    else if (record.kind !== 'other') await onOther(record)
  }
}

async function awaitRest(input: Input, { fault, message }: RdbError): Promise<void> {
  const text = `the RDB data cannot be read at byte ${input.offset}: ${message}`
  if (fault !== 'short') throw new TransferError(text)
  // A long value is read from its start each time. So its bytes must double, unless the rest of the file is shorter.
  const count = input.end - input.position
  if (!(await input.more())) throw new CutShort(text)
  if (count > CHUNK_BYTES) await input.has(Math.min(2 * count, WINDOW_BYTES_MAX), SILENCE_MS)
}
