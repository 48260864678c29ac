/*
 * Hostile Lua scripts that loop forever, allocate without bound or recurse without bound, each in a different way.
 */
import { lines } from '../../../support/lua-text.ts'

export const ENDLESS = lines`
  while true do end
  repeat until false
  for i = 1, math.huge do end
  for i = 1, 1, 0 do end
  for _ in math.random, 1, 1 do end
  local function f() return f() end f()
  local function f(n) if n > 0 then f(n - 1) f(n - 1) end end f(100)
  while true do pcall(function() while true do end end) end
  while true do xpcall(error, function() while true do end end) end
  while true do coroutine.resume(coroutine.create(function() while true do end end)) end
  while true do load(function() while true do end end) end
  local function f() pcall(f) pcall(f) end f()
  ('a'):rep(2000):find(('a*'):rep(4) .. 'b')
  ('a'):rep(2000):gsub(('.-'):rep(9) .. 'b', '')
  ('a'):rep(60):match(('a?'):rep(60) .. ('a'):rep(60))
  ('('):rep(1e6):find('%b()')
  ('a'):rep(4e6):find(('a'):rep(1e6) .. 'b' .. ('a'):rep(1e6), 1, true)
  ('a'):rep(1e5):gsub('', ('%0'):rep(1e5))
  table.insert({}, -2 ^ 31 + 1, 1)
  table.sort({1, 2}, function() while true do end end)
  local t = {} for i = 1, 100 do t[i] = t end cmsgpack.pack(t)
  local t = {} for i = 1, 100 do t = {t, t} end cjson.encode(t)
  local t = {} for i = 1, 100 do t = {t, t} end return t
`

/** `s` is a 1 MB string. Each expression allocates a new value, and the script retains all of them. */
const ALLOCATIONS = lines`
  i + 0.5
  {}
  {a = i, b = i}
  function() return i end
  'k' .. i
  s .. i
  s:rep(2)
  s:upper()
  s:lower()
  s:reverse()
  (s .. i):sub(1, 20)
  {s:byte(1, 7000)}
  string.char(unpack(list))
  ('%s%d'):format(s, i)
  ('%q'):format(s)
  s:gsub('^x', 'y')
  s:gmatch(('[x]'):rep(40) .. i)
  {s:match(('(..)'):rep(32))}
  table.concat({s, i})
  {unpack(list)}
  (function(...) return arg end)(unpack(list))
  tostring({})
  select(2, pcall(assert, false, s .. i))
  select(2, pcall(function() error(s) end))
  select(2, pcall(function() return _G[s] end))
  select(2, pcall(collectgarbage, s))
  loadstring('return "' .. s .. i .. '"')
  loadstring('return ' .. i)
  coroutine.wrap(function() end)
  cjson.new()
  cjson.encode(s)
  cjson.decode('[' .. ('{},'):rep(1000) .. '1]')
  cmsgpack.pack(s)
  cmsgpack.unpack('\220\4\0' .. ('\144'):rep(1024))
  struct.pack('s', s)
  {struct.unpack(('c12'):rep(7000), s)}
  redis.error_reply(s).err
  redis.call('ping')
`

/**
 * V8 concatenates lazily and allocates a string only when it is read, so create the values first and then read them
 * all.
 */
const retainingScript = (value: string) =>
  `local list, kept = {s:byte(1, 7000)}, {} for i = 1, 1e9 do kept[i] = ${value} ` +
  "if i == 300 and type(kept[1]) == 'string' then for _, text in ipairs(kept) do text:byte(9) end end end"

const GROWTH = lines`
  s:rep(2000)
  ('x'):rep(2e9)
  while true do s = s .. s end
  while true do pcall(function() s = s .. s end) end
  while true do s = {s} end
  while true do local inner = s s = function() return inner end end
  local t = {} for i = 1, 1e9 do t['k' .. i] = i end
  local t = {} for i = 1, 1e9 do t[-i] = i end
  local t = {} while true do table.insert(t, 1) end
  local t = {} for i = 1, 1e9 do rawset(t, i + 0.5, 1) end
  local t = {} for i = 1, 400 do t[i] = s end table.concat(t)
  table.concat({s:byte(1, 400)}, s)
  s:gsub('.', s)
  s:gsub('.+', ('%0'):rep(400))
  ('%q'):format(('\0'):rep(1e7))
  s:rep(8):find(('[x]'):rep(2e6))
  cjson.encode(('\0'):rep(1e7))
  cjson.encode_sparse_array(false, 0) cjson.encode({[2 ^ 30] = 1})
  cjson.decode('[' .. ('[],'):rep(2e6) .. '1]')
  cmsgpack.unpack('\221\127\0\0\0' .. ('\144'):rep(6e6))
  struct.pack(('s'):rep(400), unpack((function(t) for i = 1, 400 do t[i] = s end return t end)({})))
  load(function() return s end)
  local f, t = loadstring('return {' .. ('{},'):rep(9000) .. '}'), {} while true do t[#t + 1] = f() end
  local f = loadstring('local f, n = ... return {n > 0 and f(f, n - 1),' .. ('{},'):rep(9000) .. '}') f(f, 3000)
  local function f(n) if n == 0 then coroutine.yield() end f(n - 1) end while true do s = {s, coroutine.wrap(f)} s[2](500) end
  local t = {} for i = 1, 400 do t[i] = s end redis.call('del', unpack(t))
`

export const MEMORY_BOMBS = [...GROWTH, ...ALLOCATIONS.map(retainingScript)].map(
  (bomb) => `local s = ('x'):rep(2 ^ 20); ${bomb}`,
)

export const RECURSIONS = lines`
  local function f() f() end f()
  local function f(...) f(1, ...) end f()
  local function f() f(coroutine) end f()
  local function f() coroutine.wrap(f)() end f()
  local function f() assert(pcall(f)) end f()
  local function f() string.gsub('a', 'a', f) end f()
  local function f() table.sort({1, 2}, f) end f()
  return setmetatable({}, {__index = function(t, k) return t[k] end}).a
  tostring(setmetatable({}, {__tostring = tostring}))
  local t = {} setmetatable(t, {__call = pcall}) error(select(-1, t()))
  ('a'):rep(1e5):find(('a?'):rep(2e4))
  cmsgpack.unpack(('\145'):rep(1e6))
  cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))
  cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)
`

const repeatTo10Mb = (chunk: string) => chunk.repeat(1e7 / chunk.length)

/** 10 MB scripts, and long chains that stay within the token limit. Each returns 1 if it compiles. */
export const HUGE_SOURCES: Record<string, () => string> = {
  comment: () => `--${repeatTo10Mb('x')}\nreturn 1`,
  'line breaks': () => `${repeatTo10Mb('\n')}return 1`,
  'string of escapes': () => `local s = '${repeatTo10Mb('\\0')}' return 1`,
  'string of quotes': () => `local s = '${repeatTo10Mb('"')}' return 1`,
  'long string of returns': () => `local s = [[${repeatTo10Mb('\r')}]] return 1`,
  'long bracket': () => `local s = [${'='.repeat(1e5)}[${repeatTo10Mb(`]${'='.repeat(99_999)}`)}`,
  name: () => `if false then ${repeatTo10Mb('x')}() end return 1`,
  numeral: () => `return ${repeatTo10Mb('0')}1`,
  'bad numeral': () => `return ${repeatTo10Mb('1')}x`,
  statements: () => `local a = 1 ${repeatTo10Mb('a = a * a ')}return a`,
  constructor: () => `local t = {${repeatTo10Mb('1,')}} return 1`,
  parentheses: () => `return ${repeatTo10Mb('(')}`,
  products: () => `local a = #{1} a = a return a${'*a'.repeat(120_000)}`,
  fields: () => `local a = {1} a.a = a return a${'.a'.repeat(120_000)}[1]`,
  calls: () => `local function f() return f end f${'()'.repeat(120_000)} return 1`,
  branches: () => `local a if a then ${'elseif a then '.repeat(80_000)}end return 1`,
  blocks: () => `${'do local a end '.repeat(60_000)}return 1`,
}
