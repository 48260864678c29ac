/**
 * Command batch [Machine]: the commands of one REST request as RESP bytes. A command that the token does not allow is left out,
 * and its error is kept for the response. One batch serves all requests of a node, one after the other.
 */
import { Buffer } from 'node:buffer'
import { Args, decimalWidth, writeDecimal } from '../../../resp/index.ts'
import { ADMIN, READONLY } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { CommandTable } from '../../commands/command-table.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { allows, whatGives } from '../http-admission.ts'
import type { Access, Requester } from '../route.ts'
import { ARRAY, BULK } from './reply-collector.ts'

/** The error of a command that is not sent, and the number of commands that are sent before it. */
export interface Refusal {
  readonly position: number
  readonly error: string
}

const CRLF = Buffer.from('\r\n')

export class CommandBatch {
  /** The number of commands in `bytes`. */
  count = 0
  refusals: Refusal[] = []
  mayWrite = false
  readonly #table: CommandTable
  readonly #output = new ByteWriter()
  /** The words of the current command. */
  readonly #words = new ByteWriter()
  readonly #args = new Args()

  constructor(table: CommandTable) {
    this.#table = table
  }

  /** Valid until `clear`. */
  get bytes(): Buffer {
    return this.#output.bytes.subarray(0, this.#output.length)
  }

  addWord(bytes: Buffer, start = 0, end = bytes.length): void {
    const words = this.#words
    writeLength(words, BULK, end - start)
    this.#args.push(words.length, words.length + end - start)
    words.raw(bytes, start, end)
    words.raw(CRLF, 0, CRLF.length)
  }

  /** Ends a command that has at least one word. An unknown command is sent, so that it gets the error of Redis. */
  endCommand(requester: Requester): void {
    const args = this.#args
    args.bytes = this.#words.bytes
    const row = this.#table.rowOf(args)
    const error = row && refusesCommand(row.fullName, needOf(row), requester)
    this.mayWrite ||= error === undefined && row?.mayWrite(args) === true
    if (error === undefined) this.#append()
    else this.refusals.push({ position: this.count, error })
    this.#clearWords()
  }

  /** Adds a command of the node itself, which needs no check. */
  addOwn(...words: string[]): void {
    for (const word of words) this.addWord(Buffer.from(word, 'latin1'))
    this.#append()
    this.#clearWords()
  }

  clear(): void {
    this.count = 0
    this.refusals = []
    this.mayWrite = false
    this.#output.clear()
    this.#clearWords()
  }

  #append(): void {
    this.count++
    writeLength(this.#output, ARRAY, this.#args.count)
    this.#output.raw(this.#words.bytes, 0, this.#words.length)
  }

  #clearWords(): void {
    this.#args.clear()
    this.#words.clear()
  }
}

function writeLength(writer: ByteWriter, marker: number, length: number): void {
  const width = decimalWidth(length)
  writer.u8(marker)
  writer.reserve(width)
  writer.length += width
  writeDecimal(writer.bytes, writer.length, length)
  writer.raw(CRLF, 0, CRLF.length)
}

// The token that each command needs over REST. Commands that change the state of a connection are not available, because a proxy
// may send the requests of many clients over one connection.

/** `stream`: available only as an event stream. */
type Need = Access | 'stream' | 'unavailable'

/** Exceptions to the rule in `needOf`. */
const EXCEPTIONS: readonly (readonly [Need, string])[] = [
  ['read', 'ping echo time info client|setinfo acl|whoami cluster|info cluster|keyslot'],
  // As with Upstash, the read-only token reads only keys whose names the client knows. A script could also block the node.
  ['write', 'keys scan randomkey eval_ro evalsha_ro fcall_ro'],
  ['admin', 'migrate'],
  ['stream', 'subscribe psubscribe monitor'],
  ['unavailable', 'ssubscribe unsubscribe punsubscribe sunsubscribe readonly readwrite asking'],
  ['unavailable', 'client|no-evict mesh|consistency mesh|scope mesh|trace'],
]
const NEEDS = new Map(EXCEPTIONS.flatMap(([need, names]) => names.split(' ').map((name) => [name, need])))

export function needOf({ flags, fullName, group }: CommandRow): Need {
  const exception = NEEDS.get(fullName)
  if (exception !== undefined) return exception
  if ((flags & ADMIN) !== 0) return 'admin'
  if (group === 'connection' || group === 'transactions') return 'unavailable'
  return (flags & READONLY) !== 0 ? 'read' : 'write'
}

/** The error reply, or undefined if the command may run. */
export function refusesCommand(name: string, need: Need, requester: Requester): string | undefined {
  if (need === 'unavailable')
    return `ERR '${name}' is not available over REST: it needs a dedicated connection`
  if (need === 'stream') return `ERR '${name}' is an event stream over REST: use the path /${name}`
  return allows(requester.access, need) ? undefined : `NOPERM '${name}' needs ${whatGives(need, requester)}`
}
