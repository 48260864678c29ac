/*
 * Generates scripts that call the Lua libraries with random patterns, formats, documents and invalid arguments, and
 * that compile malformed programs.
 */
import { luaString, SHOW } from '../../support/lua-text.ts'
import type { Prng } from '../../support/prng.ts'

const tokens = (text: string) => text.split(' ')

const PATTERN = tokens(
  'a b . %a %d %s %W [ab] [^a] [a-c%d] * + - ? ( ) () (.) (a*) (%w+) ^ $ %1 %b() %f[%w] % [ ] %. \0',
)
const SUBJECT = [...'aaabbc12 .()-]^\0\xe9']
const NUMERAL = [...tokens('0 1 9 12 . e E - + 0x f p inf nan \0'), ' ']
const JSON_TEXT = [
  ...tokens(
    '[ ] { } , : " "a" "a": [1, {"k": 1 -2.5 0 1e3 e . - + 0x true null nan Inf \\ \\n \\u00e9 \\ud83d \\ude00 \0',
  ),
  ' ',
]
const PACKED = [
  ...'\0\x01\x02a\x7f\x80\x81\x91\x92\xa1\xc0\xc1\xc2\xca\xcc\xcd\xce\xd0\xd1\xd2\xd3\xd9\xda\xdc\xde\xff',
]
const LAYOUT = tokens('< > ! !2 b B h H i I l L T i1 I3 i7 f d x c c2 c0 s')
const TOKEN = [
  ...tokens(
    `a b 1 0x 1.e 's' " [[ ]] [= -- --[[ \\ \n \r ( ) { } [ ] = == , ; . .. ... : - # ~ ^ not and nil`,
  ),
  ...tokens('local function end if then else elseif for in do while repeat until return break'),
  'a =',
  'f(',
  'local a',
  'for a in b do',
]
const VALUE = tokens(
  `nil true 1 2 3 -1 -2 1.5 300 '' 'a' '2' 'abc' '%' {} {1,2,3} {'b','a'} {a=1} type cjson.null`,
)
const FUNCTIONS = Object.entries({
  _G: 'assert error getmetatable ipairs next pairs pcall rawequal rawget rawset select setmetatable tonumber type unpack xpcall loadstring',
  string: 'byte char find format gmatch gsub len lower match rep reverse sub upper',
  table: 'concat foreach foreachi getn insert maxn remove sort',
  math: 'abs ceil floor frexp max min modf sqrt',
  bit: 'arshift band bnot bor bswap bxor lshift rol ror rshift tobit tohex',
  cjson: 'decode encode',
  cmsgpack: 'pack unpack unpack_one unpack_limit',
  struct: 'pack size unpack',
}).flatMap(([library, names]) => tokens(names).map((name) => `${library}.${name}`))

const CALLS_PER_SCRIPT = 12

export function randomCalls(prng: Prng): string {
  const some = (choices: string[], max: number) =>
    Array.from({ length: prng.between(0, max) }, () => prng.pick(choices))
  const text = (fragments: string[], max: number) => luaString(some(fragments, max).join(''))
  const search = () => `${text(SUBJECT, 10)}, ${text(PATTERN, 5)}`
  const sign = () => prng.pick([1, -1])
  const integer = () => sign() * (2 ** prng.between(1, 62) + prng.between(-1, 1))
  const number = () =>
    prng.pick([
      integer(),
      prng.between(1, 99_999) / 2 ** prng.below(12),
      sign() * prng.fraction() * 10 ** prng.between(-25, 25),
    ])
  const conversion = (letters: string) =>
    `%${some([...'-+ #0'], 2).join('')}${prng.pick(['', '7', '25'])}${prng.pick(['', '.', `.${prng.below(22)}`])}${prng.pick([...letters])}`
  const value = (): string =>
    prng.pick([
      () => `${number()}`,
      () => text(SUBJECT, 40),
      () => 'false',
      () => `{${value()}, ${value()}}`,
      () => `{k = ${value()}}`,
    ])()
  const wrongCall = () => `${prng.pick(FUNCTIONS)}(${some(VALUE, 4).join()})`
  const kinds = [
    wrongCall,
    wrongCall,
    () => `string.${prng.pick(['find', 'match'])}(${search()}, ${prng.between(-3, 3)})`,
    () =>
      `string.gsub(${search()}, ${prng.pick([text(tokens('x %0 %1 %2 %% %'), 3), 'show', '{a = 1, b = false}'])})`,
    () => `(function(f) return {f()}, {f()}, {f()} end)(string.gmatch(${search()}))`,
    () => `string.format('${conversion('eEfgGs')} ${conversion('dioxXu')}', ${number()}, ${integer()})`,
    () =>
      `tostring(${number()}), bit.tobit(${number()}), tonumber(${text(NUMERAL, 5)}, ${prng.pick([10, 10, 16, 36])})`,
    () => `cjson.decode(${text(JSON_TEXT, 7)})`,
    () => `cjson.encode(${value()}), cjson.decode(cjson.encode(${value()}))`,
    () => `cmsgpack.pack(${value()}), cmsgpack.unpack(cmsgpack.pack(${value()}))`,
    () => `cmsgpack.unpack(${text(PACKED, 10)})`,
    () => `struct.pack(${text(LAYOUT, 4)}, ${integer()}, ${integer()}, ${integer()})`,
    () => `struct.unpack(${text(LAYOUT, 4)}, ${text(PACKED, 30)})`,
    () => `loadstring(${luaString(some(TOKEN, 8).join(prng.pick([' ', ' ', ''])))}, '=text')`,
  ]
  const calls = Array.from(
    { length: CALLS_PER_SCRIPT },
    () => `show(pcall(function() return ${prng.pick(kinds)()} end)),`,
  )
  return `${SHOW} return {\n${calls.join('\n')}\n}`
}
