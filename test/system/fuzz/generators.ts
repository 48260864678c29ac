/*
 * Argument generators for the fuzzer. They use few keys and values, so that commands interact, and cover the edge cases
 * of the number formats.
 */
import type { Prng } from '../../support/prng.ts'
import type { Argument } from '../../support/reply.ts'
import type { Generator } from './template.ts'

const KEYS_OF = {
  str: ['s1', 's2', 'n1'],
  list: ['l1', 'l2'],
  hash: ['h1', 'h2'],
  set: ['t1', 't2', 't3'],
  zset: ['z1', 'z2', 'z3'],
  hll: ['p1', 'p2'],
}
const KEYS: readonly string[] = [...Object.values(KEYS_OF).flat(), 'k\x00\xff']
/**
 * Sorted sets whose scores are all zero. Lexicographic ranges are well-defined only for these (otherwise Redis's reply
 * depends on its randomized skip list), so no other command may write to them.
 */
export const LEX_KEYS: readonly string[] = ['y1', 'y2']
/** Sorted sets whose scores are geohashes. Redis's behavior for other scores is compiler-dependent. */
const GEO_KEYS = ['g1', 'g2']
export const KEYS_STORED: readonly string[] = [...KEYS, ...LEX_KEYS, ...GEO_KEYS]

/** Usually picks a key meant for this type, but sometimes any key, to provoke WRONGTYPE errors. */
const keyOf = (family: keyof typeof KEYS_OF): Generator => {
  return (random) => [random.chance(0.9) ? random.pick(KEYS_OF[family]) : random.pick(KEYS)]
}

export const MEMBERS: readonly Argument[] = [
  'a',
  'b',
  'c',
  'ab',
  'abc',
  '1',
  '2',
  '3',
  '-1',
  '10',
  '007',
  '1.5',
  '',
  'z\x00',
  '\xff\xfe',
  '70000',
  '5000000000',
  '9223372036854775807',
  'a-member-longer-than-sixteen',
  '__proto__',
]
const VALUES: readonly Argument[] = [
  ...MEMBERS,
  'foobar',
  '0',
  '-9223372036854775808',
  '3.0e3',
  ' 1',
  'inf',
  'x'.repeat(44),
  'y'.repeat(45),
  '\x00\x01\x02',
  '12345678901234567890',
  'hello world',
]
const INTEGERS = ['0', '1', '-1', '2', '3', '-2', '5', '-5', '10', '100', '-100']
const EDGE_CASE_INTEGERS = [
  '9223372036854775807',
  '-9223372036854775808',
  '9223372036854775808',
  '1.5',
  'abc',
  '',
  ' 1',
  '+1',
  '01',
  '-0',
  '4294967296',
  '2147483648',
]
/**
 * TTLs in seconds. There are many, to make repeats unlikely: GT and LT on equal TTLs would depend on whether a
 * millisecond elapsed between the two commands.
 */
const TTLS: readonly number[] = Array.from({ length: 500 }, (_, i) => 100 + i * 211)

const FLOATS = [
  '0',
  '1',
  '-1',
  '0.5',
  '1.5',
  '-2.25',
  '3',
  '10',
  '1e3',
  '0.1',
  '100',
  '3.14159',
  '1e17',
  '-1e-5',
  '5',
  '2',
  '2',
  '1',
]
// No values outside the range of a double: strtod would leave ERANGE in redis-server's errno and make a later SORT
// fail.
const EDGE_CASE_FLOATS = [
  'inf',
  '-inf',
  '+inf',
  'nan',
  'abc',
  '',
  '0x10',
  ' 1',
  '1e308',
  '1.',
  '.5',
  '9007199254740993',
  '-0',
]
const PATTERNS = ['*', 'a*', '?', '*1', '[a-c]*', '[^a]*', 's?', '\\a*', '', 'h[12]', '**b']

const mostly = (usual: readonly string[], unusual: readonly string[]): Generator => {
  return (random) => [random.chance(0.93) ? random.pick(usual) : random.pick(unusual)]
}
const oneOf = (...choices: readonly Argument[]): Generator => {
  return (random) => [random.pick(choices)]
}
const repeated = (one: Generator, low: number, high: number): Generator => {
  return (random) => Array.from({ length: random.between(low, high) }, () => one(random)).flat()
}
const member = oneOf(...MEMBERS)
const score = mostly(FLOATS, EDGE_CASE_FLOATS)
const value = oneOf(...VALUES)

/** `numkeys key [key ...]`, occasionally with a wrong count. */
const counted = (key: Generator, argsPerItem = 1): Generator => {
  return (random) => {
    const keys = repeated(key, 1, 3)(random)
    const count = keys.length / argsPerItem
    const declaredCount = random.chance(0.96) ? count : random.pick([0, -1, count + 1, count - 1, 'x'])
    return [String(declaredCount), ...keys]
  }
}

const anyKey: Generator = (random) => [random.pick(KEYS)]
const bound = (random: Prng): Argument[] => [(random.chance(0.3) ? '(' : '') + String(score(random)[0])]
const word: Generator = (random) => {
  if (random.chance(0.25)) return [random.pick(['-', '+', 'a', '', '['])]
  return [random.pick(['[', '(']) + String(member(random)[0])]
}

/** Coordinates near a city, the date line or a pole, anywhere on the globe, or invalid. */
const position: Generator = (random) => {
  if (random.chance(0.02))
    return random.pick([
      ['181', '0'],
      ['0', '85.06'],
      ['x', '0'],
    ])
  const [longitude, latitude, spread] = random.pick([
    [13, 52, 0.01],
    [13, 52, 2],
    [180, 0, 2],
    [0, 84, 1],
    [0, 0, 85],
  ] as const)
  const around = (center: number, by: number): number => center + (random.fraction() * 2 - 1) * by
  return [
    (((around(longitude, spread * 2) + 180) % 360) - 180).toFixed(6),
    around(latitude, spread).toFixed(6),
  ]
}

export const GENERATORS: Readonly<Record<string, Generator>> = {
  key: anyKey,
  str: keyOf('str'),
  list: keyOf('list'),
  hash: keyOf('hash'),
  set: keyOf('set'),
  zset: keyOf('zset'),
  hll: keyOf('hll'),
  geo: mostly(GEO_KEYS, ['l1']),
  position,
  distance: mostly(['0.5', '1', '40', '300', '1000', '5000', '30000'], ['0', '-1', 'x']),
  unit: mostly(['km', 'KM', 'mi', 'm'], ['ft', 'yd']),
  countedFields: counted(member),
  countedPairs: counted((random) => [...member(random), ...value(random)], 2),
  countedStrPairs: counted((random) => [...keyOf('str')(random), ...value(random)], 2),
  countedIds: counted((random) => [`1-${random.below(6)}`]),
  lex: oneOf(...LEX_KEYS),
  zeroes: repeated((random) => ['0', ...member(random)], 1, 14),
  setOrZset: (random) => (random.chance(0.7) ? keyOf('zset')(random) : keyOf('set')(random)),
  sets: repeated(keyOf('set'), 1, 3),
  countedLists: counted(keyOf('list')),
  countedSets: counted(keyOf('set')),
  countedZsets: counted((random) => GENERATORS.setOrZset!(random)),
  value,
  member,
  members: repeated(member, 1, 5),
  manyMembers: repeated(member, 6, 20),
  manyIntegers: (random) =>
    Array.from({ length: random.between(5, 14) }, () => String(random.between(-100, 100_000))),
  field: member,
  pairs: repeated((random) => [...member(random), ...value(random)], 1, 4),
  manyPairs: repeated((random) => [...member(random), ...value(random)], 6, 14),
  scored: repeated((random) => [...score(random), ...member(random)], 1, 4),
  manyScored: repeated((random) => [random.pick(FLOATS), ...member(random)], 8, 16),
  strPairs: repeated((random) => [...keyOf('str')(random), ...value(random)], 1, 3),
  int: mostly(INTEGERS, EDGE_CASE_INTEGERS),
  count: mostly(['1', '2', '3', '0', '10', '-1'], EDGE_CASE_INTEGERS.slice(2)),
  /** A count that covers everything, so that no random choice affects stored data. */
  all: oneOf('1000'),
  index: mostly(INTEGERS, EDGE_CASE_INTEGERS),
  offset: mostly(
    ['0', '1', '3', '7', '20', '50', '-1'],
    ['x', '', '-9223372036854775808', '4294967296', '9223372036854775807', '1.5'],
  ),
  bitOffset: mostly(
    ['0', '1', '7', '8', '31', '63', '100', '-1', '#0', '#1', '#5'],
    ['x', '', '#x', '9223372036854775807', '4294967296'],
  ),
  bit: mostly(['0', '1'], ['2', '-1', 'x']),
  fieldType: mostly(
    ['u1', 'u4', 'u8', 'u16', 'i5', 'i8', 'i16', 'i32', 'i64', 'u63'],
    ['u64', 'i65', 'x8', 'u0', '8'],
  ),
  float: mostly(FLOATS, EDGE_CASE_FLOATS),
  score,
  bound,
  word,
  /** Seconds: longer than the run, or already in the past. */
  ttl: mostly(TTLS.map(String), ['0', '-1', 'abc', '', '9223372036854775807', '9223372036854775', '1.5']),
  ttlMs: mostly(
    TTLS.map((seconds) => `${seconds}500`),
    ['0', '-1', 'abc', '', '9223372036854775807', '1.5'],
  ),
  at: mostly(['33177117420', '33177119999', '1'], ['0', '-1', 'abc', '9223372036854775807']),
  atMs: mostly(['33177117420000', '33177117420999', '1'], ['0', '-1', 'abc', '9223372036854775807']),
  /** Future timestamps for SET. A past one would leave a key that DBSIZE counts until the next expiry cycle. */
  later: mostly(['33177117420', '33177119999'], ['0', '-1', 'abc', '9223372036854775807']),
  laterMs: mostly(['33177117420000', '33177117420999'], ['0', '-1', 'abc', '9223372036854775807']),
  pattern: oneOf(...PATTERNS),
  type: oneOf('string', 'list', 'hash', 'set', 'zset', 'STRING', 'bogus'),
  side: mostly(['LEFT', 'RIGHT', 'left'], ['MIDDLE', '']),
  database: mostly(['0', '1'], ['16', '-1', 'x']),
  byPattern: oneOf('nosort', 's*', 'h*->1', 'none*', '*'),
  getPattern: oneOf('#', 's*', 'h*->1', 'none*', '*', 'h1->a'),
}
