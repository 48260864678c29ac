/*
 * The fuzzer's grammar for stream commands. These get dedicated sequences that start with a populated stream and a
 * group; mixed in with all other commands, XCLAIM would rarely find a pending entry. No ID depends on the clock.
 */
import type { Prng } from '../../support/prng.ts'
import type { Argument } from '../../support/reply.ts'
import { GENERATORS } from './generators.ts'
import type { Rule } from './grammar.ts'
import { compile, type Generator } from './template.ts'

const MAX = '18446744073709551615'
const EDGE_CASE_IDS = [
  '0',
  '-',
  '+',
  'x',
  '',
  '3-',
  '9-5000',
  '9-4294967296',
  '9-18446744073709550000',
  '70000',
  '1000000000000000',
  MAX,
  `${MAX}-${MAX}`,
]
export const STREAM_KEYS: readonly string[] = ['x1', 'x2']

function id(random: Prng): string {
  if (random.chance(0.04)) return random.pick(EDGE_CASE_IDS)
  return random.chance(0.3) ? String(random.between(1, 9)) : `${random.between(1, 9)}-${random.below(3)}`
}

const generators: Readonly<Record<string, Generator>> = {
  ...GENERATORS,
  stream: (random) => [random.chance(0.85) ? 'x1' : 'x2'],
  group: (random) => [random.chance(0.85) ? 'g' : random.pick(['h', '\xff\x00g'])],
  consumer: (random) => [random.pick(['ann', 'bob', '', '\xff'])],
  id: (random) => [id(random)],
  edge: (random) => [(random.chance(0.3) ? '(' : '') + id(random)],
  size: (random) => [String(random.between(-1, 20))],
}

const rule = (text: string, weight = 2): Rule => ({
  template: compile(text, generators),
  weight,
  comparison: { how: 'stream-state' },
})

const FIELDS = '(f :value|f :value|f :int 10 :float|:pairs)'
const TRIM = '(MAXLEN [=] :size|MINID [=] :id|(MAXLEN ~ :size|MINID ~ :id) [LIMIT :size])'

export const STREAM_GRAMMAR: readonly Rule[] = [
  rule(`XADD :stream (9-*|9-*|:id) ${FIELDS}`, 8),
  rule(`XADD :stream [NOMKSTREAM] ${TRIM} 9-* ${FIELDS}`, 1),
  rule(`XTRIM :stream ${TRIM}`),
  rule('XLEN :stream', 1),
  rule('XRANGE :stream (-|:edge) (+|:edge) [COUNT :count]'),
  rule('XREVRANGE :stream (+|:edge) (-|:edge) [COUNT :count]'),
  rule('XDEL :stream {:id}', 4),
  rule('XSETID :stream (9-50|9-99|:id) [ENTRIESADDED :size] [MAXDELETEDID :id]', 0.5),
  rule('XREAD [COUNT :count] STREAMS (:stream (+|:id)|:stream :stream :id ($|+|:id))'),
  rule('XREADGROUP GROUP :group :consumer COUNT :count STREAMS :stream >', 6),
  rule(
    'XREADGROUP GROUP :group :consumer [COUNT :count] [NOACK] STREAMS (:stream (0|:id)|:stream :stream > (>|:id))',
    3,
  ),
  rule('XACK :stream :group {:id}', 3),
  rule('XPENDING :stream :group [[IDLE (0|300000)] (-|:edge) (+|:edge) :size [:consumer]]', 4),
  rule(
    'XCLAIM :stream :group :consumer (0|300000) {:id} [IDLE (500000|-5)|TIME 7] [RETRYCOUNT :size] [FORCE] [JUSTID] [[LASTID :id]]',
    4,
  ),
  rule('XAUTOCLAIM :stream :group :consumer (0|300000) (-|:edge) [COUNT :count] [JUSTID]', 3),
  rule('XGROUP CREATE :stream :group ($|0|:id) [MKSTREAM] [ENTRIESREAD :size]'),
  rule('XGROUP SETID :stream :group ($|0|:id) [ENTRIESREAD :size]'),
  rule('XGROUP DESTROY :stream :group', 0.3),
  rule('XGROUP (CREATECONSUMER|DELCONSUMER) :stream :group :consumer'),
  rule('XINFO (STREAM :stream [FULL [COUNT :count]]|GROUPS :stream|CONSUMERS :stream :group)', 6),
  rule('(COPY x1 x2 REPLACE|COPY x2 x1 REPLACE|RENAME x2 x1|DEL x2|SET x2 v)', 1),
]

const fields = compile(FIELDS, generators)

/** The commands that fill a stream and create its group. */
export function streamSetup(random: Prng): Argument[][] {
  const times = Array.from({ length: random.below(25) }, () => random.between(1, 8)).sort()
  return [
    ['XGROUP', 'CREATE', 'x1', 'g', '0', 'MKSTREAM'],
    ...times.map((ms) => ['XADD', 'x1', `${ms}-*`, ...fields.generate(random)]),
  ]
}
