/**
 * Expands the request templates of workloads.ts for a small or a large input. In a template:
 *
 * - The name of a fixture, such as `hash`, is a key that is loaded before the measurement.
 * - A trailing `#` gives each call a key of its own. For a fixture that is a fresh copy, which the call may consume.
 * - `@name` stands for arguments that depend on the size.
 * - ` ; ` separates the requests of one call.
 */
import { createHash } from 'node:crypto'

export type Request = readonly string[]

export interface Size {
  readonly name: 'small' | 'large'
  /** Elements in a collection. */
  readonly elements: number
  /** Keys or elements that a variadic request names. */
  readonly batch: number
  readonly stringBytes: number
  /** Keys in the database, or items in a HyperLogLog. */
  readonly population: number
}

export const SIZES: readonly Size[] = [
  { name: 'small', elements: 10, batch: 1, stringBytes: 100, population: 10 },
  { name: 'large', elements: 1000, batch: 100, stringBytes: 2 ** 20, population: 100_000 },
]

const ITEMS_PER_REQUEST = 1000
const SCRIPT_BODY = "for _, key in ipairs(KEYS) do redis.call('GET', key) end return #KEYS"
const LIBRARY = `#!lua name=bench
redis.register_function{function_name='read', flags={'no-writes'}, callback=function(KEYS) ${SCRIPT_BODY} end}`

const range = (count: number, first = 0): number[] => Array.from({ length: count }, (_, i) => first + i)
const member = (i: number): string => `member:${i}`
const field = (i: number): string[] => [member(i), String(i)]
const scored = (i: number): string[] => [String(i / 7), member(i)]
const place = (i: number): string[] => [String((i % 32) / 100), String(i / 3200), member(i)]
const pair = (i: number): string[] => [`key:${i}`, 'value']
const streamId = (i: number): string => `${i + 1}-0`
/** Half of these elements are also in `range(elements)`. */
const overlapping = ({ elements }: Size): number[] => range(elements, elements / 2)

/** Incompressible, and the same in every run. */
function noise(seed: string, outputLength: number): string {
  return createHash('shake256', { outputLength }).update(seed).digest().toString('latin1')
}

function documentOf({ elements }: Size): string {
  const object = Object.fromEntries(range(elements).map(field))
  return JSON.stringify({ number: 1, flag: true, text: 'text', array: range(elements), object })
}

/** The hash in which BullMQ, Bull and RQ store a job. Its payload is too long for a packed hash. */
function jobFields(size: Size): string[] {
  const fields = { name: 'job', data: documentOf(size), opts: '{"attempts":0}', timestamp: '1800000000000' }
  return Object.entries({ ...fields, delay: '0', priority: '0' }).flat()
}

function populate(head: Request, { population }: Size, argumentsOf: (i: number) => string[]): Request[] {
  const count = Math.min(population, ITEMS_PER_REQUEST)
  return range(population / count).map((page) => [
    ...head,
    ...range(count, page * count).flatMap(argumentsOf),
  ])
}

function streamOf(key: string, { elements }: Size): Request[] {
  const entries = range(elements).map((i) => ['XADD', key, streamId(i), 'field', member(i)])
  return [...entries, ['XGROUP', 'CREATE', key, 'group', '0']]
}

/** The requests that load what a token refers to. */
const FIXTURES: Readonly<Record<string, (key: string, size: Size) => Request[]>> = {
  string: (key, size) => [['SET', key, noise(key, size.stringBytes)]],
  string2: (key, size) => [['SET', key, noise(key, size.stringBytes)]],
  text: (key, size) => [['SET', key, noise(key, size.elements)]],
  text2: (key, size) => [['SET', key, noise(key, size.elements)]],
  zeros: (key, size) => [['SETBIT', key, String(8 * size.stringBytes - 1), '1']],
  volatile: (key, size) => [['SET', key, noise(key, size.stringBytes), 'EX', '1000']],
  counter: (key, size) => [['SET', key, size.name === 'small' ? '1' : '1000000000000000000']],
  hash: (key, size) => [['HSET', key, ...range(size.elements).flatMap(field)]],
  'volatile-hash': (key, { elements }) => [
    ['HSETEX', key, 'EX', '1000', 'FIELDS', String(elements), ...range(elements).flatMap(field)],
  ],
  job: (key, size) => [['HSET', key, ...jobFields(size)]],
  list: (key, size) => [['RPUSH', key, ...range(size.elements).map(member)]],
  list2: (key, size) => [['RPUSH', key, ...range(size.elements).map(member)]],
  set: (key, size) => [['SADD', key, ...range(size.elements).map(member)]],
  set2: (key, size) => [['SADD', key, ...overlapping(size).map(member)]],
  zset: (key, size) => [['ZADD', key, ...range(size.elements).flatMap(scored)]],
  zset2: (key, size) => [['ZADD', key, ...overlapping(size).flatMap(scored)]],
  lexical: (key, size) => [['ZADD', key, ...range(size.elements).flatMap((i) => ['0', member(i)])]],
  geo: (key, size) => [['GEOADD', key, ...range(size.elements).flatMap(place)]],
  stream: streamOf,
  pending: (key, size) => [
    ...streamOf(key, size),
    ['XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', key, '>'],
  ],
  hll: (key, size) => populate(['PFADD', key], size, (i) => [`a${i}`]),
  hll2: (key, size) => populate(['PFADD', key], size, (i) => [`b${i}`]),
  json: (key, size) => [['JSON.SET', key, '$', documentOf(size)]],
  '@keys': (_key, size) => [['MSET', ...range(size.batch).flatMap(pair)]],
  '@database': (_key, size) => populate(['MSET'], size, pair),
  '@sha': () => [['SCRIPT', 'LOAD', SCRIPT_BODY]],
  '@function': () => [['FUNCTION', 'LOAD', 'REPLACE', LIBRARY]],
  '@dump': (_key, size) => [...FIXTURES.hash!('hash', size), ['DUMP', 'hash']],
}

const ARGUMENTS: Readonly<Record<string, (size: Size, lastSetupReply: string) => string[]>> = {
  '@value': (size) => [noise('string', size.stringBytes)],
  '@document': (size) => [documentOf(size)],
  '@count': (size) => [String(size.batch)],
  '@middle': (size) => [String(size.elements / 2)],
  '@member': (size) => [member(size.elements / 2)],
  '@members': (size) => range(size.batch).map(member),
  '@fields': (size) => range(size.batch).flatMap(field),
  '@job': jobFields,
  '@scored': (size) => range(size.batch).flatMap(scored),
  '@places': (size) => range(size.batch).flatMap(place),
  '@ids': (size) => range(size.batch).map(streamId),
  '@keys': (size) => range(size.batch).map((i) => `key:${i}`),
  '@pairs': (size) => range(size.batch).flatMap(pair),
  '@new-pairs': (size) => range(size.batch).flatMap((i) => [`key:${i}#`, 'value']),
  '@database': () => [],
  '@script': () => [SCRIPT_BODY],
  '@delete-script': () => [
    "for _, key in ipairs(redis.call('KEYS', 'key:*')) do redis.call('DEL', key) end return 1",
  ],
  '@sha': () => [createHash('sha1').update(SCRIPT_BODY).digest('hex')],
  '@function': () => ['read'],
  // Each server restores its own payload, because their RDB versions differ.
  '@dump': (_size, lastSetupReply) => [lastSetupReply],
}

const isPerCall = (token: string): boolean => /^[\w:-]+#$/.test(token)
const fixtureOf = (token: string): string => token.replace(/#$/, '')
const tokensOf = (template: string): string[] => [...new Set(template.split(' '))]

export function dependsOnSize(template: string): boolean {
  return tokensOf(template).some((token) => token in ARGUMENTS || fixtureOf(token) in FIXTURES)
}

/** The requests that load the template's fixtures into an empty database. */
export function setupOf(template: string, size: Size): Request[] {
  const names = new Set(tokensOf(template).map(fixtureOf))
  return [...names].flatMap((name) => FIXTURES[name]?.(name, size) ?? [])
}

export class Calls {
  readonly #requests: readonly Request[]
  readonly #perCallKeys: readonly string[]

  constructor(template: string, size: Size, lastSetupReply: string) {
    const expand = (token: string): string[] =>
      token.startsWith('@') ? ARGUMENTS[token]!(size, lastSetupReply) : [token]
    this.#requests = template.split(' ; ').map((request) => request.split(' ').flatMap(expand))
    this.#perCallKeys = [...new Set(this.#requests.flat().filter(isPerCall))]
  }

  get areIdentical(): boolean {
    return this.#perCallKeys.length === 0
  }

  /** Replies per call. Subscription commands reply once for each channel. */
  get replyCount(): number {
    return this.#requests.reduce(
      (sum, [name, ...rest]) => sum + (name!.endsWith('SUBSCRIBE') ? rest.length : 1),
      0,
    )
  }

  /** The untimed requests that reset the keys of one call. */
  preparationOf(call: number): Request[] {
    return this.#perCallKeys.map((key) =>
      fixtureOf(key) in FIXTURES ? ['COPY', fixtureOf(key), key + call, 'REPLACE'] : ['DEL', key + call],
    )
  }

  requestsOf(call: number): Request[] {
    return this.#requests.map((request) => request.map((token) => (isPerCall(token) ? token + call : token)))
  }
}
