/*
 * Tests the JSON commands. There is no reference server: expected replies come from the examples in the public
 * RedisJSON and valkey-json documentation.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { JSON_BYTES_MAX, JSON_DEPTH_MAX } from '../../../../src/store/json/json-text.ts'
import { Prng, seedOfRun } from '../../../support/prng.ts'
import { type Reply, ReplyParser } from '../../../support/reply.ts'
import { splitLine } from '../../../system/conformance/script.ts'
import { NodeHarness } from './node-harness.ts'

function plain({ type, value }: Reply): unknown {
  if (typeof value !== 'string') return value.map(plain)
  if (type === 'integer' || type === 'double') return Number(value)
  return type === 'error' ? `-${value}` : /^(nil|null)/.test(type) ? null : value
}

function run(harness: NodeHarness, ...args: string[]): unknown {
  const parser = new ReplyParser()
  parser.feed(Buffer.from(harness.run(...args), 'latin1'))
  return plain(parser.next()!)
}

/** A request, and its reply or a pattern for it. */
type Line = readonly [request: string, reply: unknown]

function scenario(name: string, document: string, ...lines: Line[]): void {
  test(name, () => {
    const harness = new NodeHarness()
    assert.equal(run(harness, 'JSON.SET', 'd', '$', document), 'OK')
    for (const [request, expected] of lines) {
      const reply = run(harness, ...splitLine(request))
      if (expected instanceof RegExp) assert.match(String(reply), expected, request)
      else assert.deepEqual(reply, expected, request)
    }
  })
}

scenario(
  'JSON.SET replaces values and adds members',
  '{"f1": {"a":1}, "f2":{"a":2}}',
  ['JSON.SET d $..a 3', 'OK'],
  ['JSON.SET d $.b 8 XX', null],
  ['JSON.SET d $.b 8 NX', 'OK'],
  ['JSON.SET d $.b 9 NX', null],
  ['JSON.SET d $.x.y 1', null],
  ['JSON.GET d', '{"f1":{"a":3},"f2":{"a":3},"b":8}'],
  ['JSON.SET new $.a 1', /^-ERR new objects must be created at the root/],
  ['JSON.SET d $ {', /^-ERR/],
  ['TYPE d', 'ReJSON-RL'],
  ['GET d', /^-WRONGTYPE/],
  ['SET s text', 'OK'],
  ['JSON.SET s $ 1', /^-WRONGTYPE/],
  ['EXPIRE d 100', 1],
  ['JSON.SET d . []', 'OK'],
  ['TTL d', 100],
  ['JSON.SET d $[0] 1', /^-ERR array index out of range/],
)

scenario(
  'JSON.GET returns a list for JSONPath, and one value for a legacy path',
  '{"a":2, "b": 3, "nested": {"a": 4, "b": null}}',
  ['JSON.GET d $..b', '[3,null]'],
  ['JSON.GET d ..a $..b', '{"..a":[2,4],"$..b":[3,null]}'],
  ['JSON.GET d a .nested.a', '{"a":2,".nested.a":4}'],
  [`JSON.GET d '["nested"]["b"]'`, 'null'],
  ['JSON.GET d $.none', '[]'],
  ['JSON.GET d .none', /^-ERR Path '\$\.none' does not exist/],
  ['JSON.GET none $', null],
  ['JSON.GET d INDENT "\\t" NEWLINE "\\n" SPACE " " $.nested', '[\n\t{\n\t\t"a": 4,\n\t\t"b": null\n\t}\n]'],
)

const BIKES =
  '{"bikes":[{"m":"Phoebe","p":1920,"c":["black","silver"]},{"m":"Quaoar","p":2072,"s":{"w":7.9}},{"m":"Weywot","p":3264,"s":{"w":13.8}}],"max":2100}'

scenario(
  'JSONPath has wildcards, unions, slices and filters',
  BIKES,
  ['JSON.GET d $.bikes[*].m', '["Phoebe","Quaoar","Weywot"]'],
  ['JSON.GET d $.bikes[-1,0].p', '[3264,1920]'],
  ['JSON.GET d $.bikes[0:2].p', '[1920,2072]'],
  ['JSON.GET d $.bikes[::2].p', '[1920,3264]'],
  [`JSON.GET d "$.bikes[0]['m','p']"`, '["Phoebe",1920]'],
  ['JSON.GET d $..c[1]', '["silver"]'],
  ['JSON.GET d "$.bikes[?(@.p < 3000 && @.s.w < 10)].m"', '["Quaoar"]'],
  [`JSON.GET d "$..[?(@.m == 'Phoebe' || @.p >= 3264)].p"`, '[1920,3264]'],
  ['JSON.GET d "$.bikes[?(@.p > $.max)].m"', '["Weywot"]'],
  ['JSON.GET d "$.bikes[?(!@.s)].m"', '["Phoebe"]'],
  ['JSON.GET d "$.bikes[?(process.exit(1))]"', /^-ERR the JSON path is not valid/],
)

scenario(
  'numbers keep their digits, and strings their characters',
  '[12345678901234567890, 1.10, 1e3, "\\u0041\\n\\/", {"b":1,"b":3,"1":2}]',
  ['JSON.GET d', '[12345678901234567890,1.10,1e3,"A\\n/",{"b":3,"1":2}]'],
)

scenario(
  'JSON.MSET sets all or nothing, and JSON.MGET reads several keys',
  '{"a":1,"nested":{"a":3}}',
  [`JSON.MSET e $ '{"a":4}' d $.a 2 e $.nested '{"a":6}'`, 'OK'],
  ['JSON.MSET d $.a 9 none $.a 1', /^-ERR/],
  ['JSON.MGET d e none $..a', ['[2,3]', '[4,6]', null]],
  ['JSON.MGET d e .a', ['2', '4']],
)

scenario(
  'JSON.MERGE follows RFC 7396',
  '{"a":2,"f":{"x":1,"y":[1]}}',
  ['JSON.MERGE d $.b 8', 'OK'],
  ['JSON.MERGE d $.a null', 'OK'],
  [`JSON.MERGE d $ '{"f":{"x":null,"y":[2,3],"z":{"n":null}}}'`, 'OK'],
  ['JSON.GET d', '{"f":{"y":[2,3],"z":{}},"b":8}'],
)

scenario(
  'JSON.DEL, JSON.FORGET and JSON.CLEAR count what they change',
  '{"a":1,"nested":{"a":2,"b":3},"arr":[1,2,3],"str":"foo","bool":true,"float":3.14}',
  ['JSON.DEL d $..a', 2],
  ['JSON.FORGET d $.arr[0,2]', 2],
  ['JSON.GET d $.arr', '[[2]]'],
  ['JSON.DEL d $.none', 0],
  ['JSON.CLEAR d $.*', 3],
  ['JSON.GET d', '{"nested":{},"arr":[],"str":"foo","bool":true,"float":0}'],
  ['JSON.DEL d', 1],
  ['EXISTS d', 0],
)

scenario(
  'the commands for arrays',
  '{"a":["black","silver"],"n":{"a":[]},"s":{"a":1}}',
  [`JSON.ARRAPPEND d $..a '"blue"'`, [3, 1, null]],
  [`JSON.ARRINSERT d $.a 2 '"yellow"' '"gold"'`, [5]],
  ['JSON.ARRINSERT d $.a 6 1', /^-ERR index out of bounds/],
  [`JSON.ARRINDEX d $..a '"silver"'`, [1, -1, null]],
  [`JSON.ARRINDEX d .a '"black"' 1`, -1],
  ['JSON.ARRLEN d $..a', [5, 1, null]],
  ['JSON.ARRPOP d $.a 0', ['"black"']],
  ['JSON.ARRPOP d .a', '"blue"'],
  ['JSON.ARRTRIM d $.a 1 1', [1]],
  ['JSON.GET d .a', '["yellow"]'],
  ['JSON.ARRTRIM d .a 5 9', 0],
  ['JSON.ARRPOP d $.a', [null]],
  ['JSON.ARRLEN d .s', /^-WRONGTYPE/],
  ['JSON.ARRLEN none', null],
  ['JSON.ARRAPPEND none $ 1', /^-ERR could not perform/],
)

scenario(
  'the commands for objects, strings and booleans',
  '{"a":"foo","nested":{"a":"hello"},"nested2":{"a":31},"t":true}',
  [`JSON.STRAPPEND d $..a '"baz"'`, [6, 8, null]],
  ['JSON.STRLEN d $..a', [6, 8, null]],
  ['JSON.STRAPPEND d $.a baz', /^-ERR/],
  ['JSON.OBJKEYS d', ['a', 'nested', 'nested2', 't']],
  ['JSON.OBJKEYS d $.*', [null, ['a'], ['a'], null]],
  ['JSON.OBJLEN d $.*', [null, 1, 1, null]],
  ['JSON.TOGGLE d $.t', [0]],
  ['JSON.TOGGLE d .t', 'true'],
  ['JSON.TYPE d $..a', ['string', 'string', 'integer']],
  ['JSON.TYPE d', 'object'],
  ['JSON.TYPE d $.none', []],
  ['JSON.RESP d .nested2', ['{', 'a', 31]],
  ['JSON.DEBUG MEMORY d .a', 8],
)

scenario(
  'the commands for numbers',
  '{"a":"b","b":[{"a":2},{"a":5},{"a":"c"}]}',
  ['JSON.NUMINCRBY d $.a 2', '[null]'],
  ['JSON.NUMINCRBY d $..a 2', '[null,4,7,null]'],
  ['JSON.NUMMULTBY d .b[0].a 0.5', '2.0'],
  ['JSON.NUMINCRBY d .b[1].a 9223372036854775800', '9223372036854775807'],
  ['JSON.NUMMULTBY d $.b[*].a 1e308', /^-ERR result is not a number/],
  ['JSON.GET d $.b[0].a', '[2.0]'],
  ['HELLO 3', /proto/],
  ['JSON.NUMINCRBY d $.b[0,2].a 1.5', [3.5, null]],
)

scenario(
  'JSON.ARRINDEX tells integers from other numbers',
  '[3.0,3]',
  ['JSON.ARRINDEX d $ 3', [1]],
  ['JSON.ARRINDEX d $ 3.00', [0]],
)

scenario('JSON.GET names a repeated path once', '{"a":1}', ['JSON.GET d $.a $.a', '{"$.a":[1]}'])

scenario(
  'JSON.SET refuses an index into an object',
  '{}',
  ['JSON.SET d $[0] 1', /^-ERR array index/],
  ['JSON.SET d $[0] 1 XX', null],
)

scenario(
  'JSON.NUMPOWBY is exact for integers, and refuses results that are not finite',
  '[3,4,-1,"a"]',
  ['JSON.NUMPOWBY d $[0,3] 39', '[4052555153018976267,null]'],
  ['JSON.NUMPOWBY d [1] -1', '0.25'],
  ['JSON.NUMPOWBY d [2] 9223372036854775807', '-1'],
  ['JSON.NUMPOWBY d [0] 9223372036854775807', /^-ERR result is not a number/],
  ['JSON.NUMPOWBY d [2] 0.5', /^-ERR result is not a number/],
)

scenario(
  'JSON.MERGE reaches matches inside other matches',
  '{"a":{"b":{"b":1,"list":[0,{"b":{"x":1}}]}}}',
  [`JSON.MERGE d $..b '{"f":3}'`, 'OK'],
  ['JSON.GET d .a.b', '{"b":{"f":3},"list":[0,{"b":{"x":1,"f":3}}],"f":3}'],
  [`JSON.MERGE d $..b '{"b":null,"list":1}'`, 'OK'],
  ['JSON.GET d .a.b', '{"list":1,"f":3}'],
)

scenario(
  'FORMAT needs RESP3 and a format that the command knows',
  '{"format":[1,2]}',
  ['JSON.GET d FORMAT EXPAND $', /not supported on RESP2/],
  ['JSON.ARRPOP d format 0', '1'],
  ['HELLO 3', /proto/],
  ['JSON.GET d FORMAT STRINGS $', /wrong reply format/],
  ['JSON.ARRPOP d FORMAT EXPAND .format', /legacy paths/],
  ['JSON.GET d FORMAT STRING format', '[2]'],
  ['JSON.ARRPOP d FORMAT STRINGS $.format', ['2']],
)

test('FORMAT EXPAND and EXPAND1 return RESP3 types', () => {
  const harness = new NodeHarness()
  const wire = (line: string): string =>
    harness
      .run(...line.split(' '))
      .replaceAll('\r\n', ' ')
      .trim()
  wire('HELLO 3')
  wire('JSON.SET d $ [{"a":"x"},"s",true,null,1,1.5]')
  assert.equal(wire('JSON.GET d FORMAT EXPAND $ $.none'), '*2 *1 *6 %1 $1 a $1 x $1 s #t _ :1 ,1.5 *0')
  assert.equal(wire('JSON.GET d FORMAT EXPAND1 $[*]'), '*1 *6 $9 {"a":"x"} $3 "s" #t _ :1 ,1.5')
  assert.equal(wire('JSON.ARRPOP d FORMAT EXPAND $ 0'), '*1 %1 $1 a $1 x')
})

scenario(
  'MODULE LIST and INFO name the JSON module',
  '1',
  ['MODULE LIST', /^name,ReJSON,ver,20800,/],
  ['INFO', /^module:name=ReJSON,ver=20800,/m],
  ['INFO modules', /^module:name=ReJSON,/m],
)

test('a document that is too deep or too large is refused, and changes nothing', () => {
  const harness = new NodeHarness()
  const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth)
  assert.equal(run(harness, 'JSON.SET', 'd', '$', nested(JSON_DEPTH_MAX)), 'OK')
  for (const depth of [JSON_DEPTH_MAX + 1, 10_000, 1_000_000])
    assert.match(String(run(harness, 'JSON.SET', 'd', '$', nested(depth))), /nested deeper/)
  assert.match(String(run(harness, 'JSON.ARRAPPEND', 'd', '$..*', '[]')), /nested deeper/)
  assert.equal(run(harness, 'JSON.GET', 'd'), nested(JSON_DEPTH_MAX))
  const half = `"${'x'.repeat(JSON_BYTES_MAX / 2)}"`
  run(harness, 'JSON.SET', 'd', '$', '[1,2,3]')
  assert.match(String(run(harness, 'JSON.SET', 'd', '$[*]', half)), /larger than 16 MiB/)
  assert.equal(run(harness, 'JSON.GET', 'd'), '[1,2,3]')
})

test('a path that causes a combinatorial explosion returns an error', () => {
  const harness = new NodeHarness()
  run(harness, 'JSON.SET', 'd', '$', '[1,'.repeat(100) + '1' + ']'.repeat(100))
  for (const path of [`$${'..*'.repeat(8)}`, `$${'[1,1,1,1]'.repeat(40)}`, '$..[?($..[?($..[?($..*)])])]'])
    assert.match(String(run(harness, 'JSON.DEL', 'd', path)), /visits too many values/, path)
  assert.match(String(run(harness, 'JSON.GET', 'd', `$[?${'('.repeat(10_000)}`)), /levels of filters/)
  assert.match(String(run(harness, 'JSON.GET', 'd', '.a'.repeat(50_000))), /may have at most 65536 bytes/)
})

test('input is accepted if and only if JSON.parse accepts it, and every edit leaves valid JSON', () => {
  const seed = seedOfRun()
  const random = new Prng(seed)
  const harness = new NodeHarness()
  const edits = [
    'DEL $..p',
    'DEL $..[0,1]',
    'CLEAR $.*',
    'ARRPOP $..*',
    'ARRINSERT $..* 0 {}',
    'SET $..c 1',
    'MERGE $..s {"w":null}',
  ]
  for (let round = 0; round < 3000; round++) {
    const at = random.below(BIKES.length)
    const text =
      BIKES.slice(0, at) + random.pick([...'{}[]",:\\ 0e-.t', '']) + BIKES.slice(at + random.below(3))
    const context = `SEED=${seed} ${text}`
    let expected: unknown
    try {
      expected = JSON.parse(text)
    } catch {}
    const reply = String(run(harness, 'JSON.SET', 'd', '$', text))
    // A number that no double can hold is refused.
    if (/\de\d{3}/.test(text)) continue
    assert.equal(reply === 'OK', expected !== undefined, context)
    if (expected === undefined) continue
    assert.deepEqual(JSON.parse(run(harness, 'JSON.GET', 'd') as string), expected, context)
    const [name, ...rest] = random.pick(edits).split(' ')
    assert.doesNotMatch(String(run(harness, `JSON.${name}`, 'd', ...rest)), /^-/, context)
    assert.doesNotThrow(() => JSON.parse(run(harness, 'JSON.GET', 'd') as string), context)
  }
})

test('a document counts toward used_memory until it is deleted', () => {
  const harness = new NodeHarness()
  const { arena, entries } = harness.node.space
  run(harness, 'JSON.SET', 'd', '$', `"${'x'.repeat(100_000)}"`)
  assert.ok(arena.usedBytes + entries.outsideBytes > 100_000)
  run(harness, 'JSON.DEL', 'd')
  assert.equal(arena.usedBytes + entries.outsideBytes, 0)
})

test('a path segment may contain byte 0xa0, as in the UTF-8 encoding of à', () => {
  const harness = new NodeHarness()
  harness.run('JSON.SET', 'k', '$', '{"citt\xc3\xa0":1}')
  assert.equal(harness.run('JSON.GET', 'k', '$.citt\xc3\xa0'), '$3\r\n[1]\r\n')
})
