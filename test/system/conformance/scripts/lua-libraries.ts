/*
 * Conformance cases for the Lua libraries that Redis exposes, one script per behavior. redis-server provides the
 * expected replies.
 */
import { evalAndShow, lines } from '../../../support/lua-text.ts'
import type { Case } from '../script.ts'

export const cases: Case[] = [
  {
    name: 'base functions',
    run: lines`
      =type(nil), type(type), type(cjson.null), _VERSION
      =type()
      =tostring()
      =tostring(nil), tostring(true), tostring(cjson.null), tostring({}):match('^table: 0x%x+$') ~= nil
      local t = {}; return tostring(t) == tostring(t), tostring(t) == tostring({})
      =tostring(123456789012345), tostring(123456789012355), tostring(1e14), tostring(99999999999999.5), tostring(0.1 + 0.2)
      =tostring(1e-4), tostring(1e-5), tostring(5e-324), tostring(1 / 0), tostring(tonumber('-0'))
      =tonumber('0x1p4'), tonumber('inf'), tonumber('-Infinity'), tonumber('nan'), tonumber('0x.8'), tonumber('-0x10')
      =tonumber(''), tonumber(' '), tonumber('1 2'), tonumber('1e'), tonumber('0b1'), tonumber('0x'), tonumber({}), tonumber('1\160')
      =tonumber('\t1\n'), tonumber('1\0x'), tonumber('+.5'), tonumber('9007199254740993')
      =tonumber('ff', 16), tonumber('0xff', 16), tonumber('Z', 36), tonumber('2', 2), tonumber('-1', 2), tonumber(11, 2)
      =tonumber('1', 37)
      =tonumber()
      =select(2, 'a', 'b', 'c')
      =select(-1, 'a', 'b')
      =select(5, 'a')
      =select(0)
      =unpack({1, 2}, 0, 3)
      =unpack({}, 2, 1)
      =select('#', unpack({}, 1, 7997))
      =unpack({}, 1, 7998)
      =unpack({}, 1, 1e8)
      =unpack({}, -2 ^ 31, 2 ^ 31 - 1)
      =assert(1, 2, 3)
      =assert(false)
      =assert(nil, 'text')
      =assert(nil, {})
      =assert()
      =next({}), next({5})
      =next({}, 'missing')
      =pairs(nil)
      =ipairs()
      =rawequal('a', 'a'), rawget(setmetatable({}, {__index = show}), 1), rawset({}, 1, 2)
      =rawset({}, nil, 1)
      =setmetatable({})
      =collectgarbage(), type(collectgarbage('count')), type(gcinfo())
      =loadstring('return ...')(1, 2)
      =loadstring('x x', '@file')
      =loadstring(('x'):rep(100))
      =pcall(loadstring('error("x") --' .. ('x'):rep(100)))
      =loadstring(string.dump(function() end))
      local parts = {' 1', 'return'}; return load(function() return table.remove(parts) end)()
      =load('return 1')
    `.map(evalAndShow),
  },
  {
    name: 'string functions',
    run: lines`
      =('hello'):sub(2), ('hello'):sub(-3, -2), ('hello'):sub(0, 100), ('hello'):sub(4, 2), ('hello'):sub(1.9, -100)
      =('abc'):byte(), ('abc'):byte(-2, 10)
      =('abc'):byte(0)
      =('x'):rep(9000):byte(1, -1)
      =string.char(), string.char(0, 255, '65')
      =string.char(256)
      =('aZ\181\223\233\255'):upper(), ('aZ\192'):lower()
      =('ab'):rep(3), ('ab'):rep(-1), ('ab'):rep(2, ','), ('x'):rep(2 ^ 31)
      =('a\0\255'):reverse(), string.len(123)
      =redis.sha1hex(('abc'):rep(5e4):reverse():upper())
      =string.dump(type)
    `.map(evalAndShow),
  },
  {
    name: 'string.format',
    run: lines`
      =('%d %5d %-5d| %05d %+d % d %.3d %i'):format(1.9, 2, 3, -4, 5, 6, 7, '8')
      =('%d %d %.0d'):format(2 ^ 62, -2 ^ 53, 0)
      =('%x %X %#x %o %#o %u'):format(255, 255, 255, 8, 8, 2 ^ 63)
      =('%5.1f %.0f %.0f %.2f %.20f'):format(2.25, 0.5, 1.5, 1.005, 0.1)
      =('%f %.99f'):format(1e100, 1 / 3)
      =('%e %.0e %E %#.0e'):format(1234.5, 25, 1e-300, 1)
      =('%g %g %g %#g %.0g %G'):format(100000, 1e6, 1e-5, 1, 15, 1e-10)
      =('%05f %+g'):format(1 / 0, 1 / 0)
      =('%s %5s %-5s| %.2s %s %%'):format('a', 'b', 'c', 'def', 1.5)
      =('%s|%c|%c'):format('a\0b', 65, 0), ('%s'):format(('\0'):rep(100))
      =('%q'):format('a"\\\n\r\0\1\255')
      =('%s'):format(nil)
      =('%d'):format('x')
      =('%d'):format()
      =('%y'):format(1)
      =('%'):format(1)
      =('%100d'):format(1)
      =('%------d'):format(1)
    `.map(evalAndShow),
  },
  {
    name: 'patterns',
    run: lines`
      =('a.b'):find('.', 1, true)
      =('abc'):find('', 10)
      =('abcabc'):find('b', -3)
      =('abc'):find('(b)()')
      =('abc'):find('^b'), ('abc'):find('^b', 2)
      =('a)'):find(')')
      =('key = value'):match('^(%w+)%s*=%s*(%w+)$')
      =('<a><b>'):match('<(.*)>'), ('<a><b>'):match('<(.-)>'), ('ab'):match('a?a?b')
      =('a]-^'):match('[]]'), ('a-'):match('[b-]'), ('a^'):match('[^%a]'), ('a$b'):match('a$b')
      =('f(a(b)c)d'):match('%b()'), ('THE (quick)'):match('%f[%l]%a+'), ('abab'):match('(ab)%1')
      =('a\0b'):match('%z'), ('a\0b'):match('.\0x')
      local all, t = '', {}; for i = 0, 255 do all = all .. string.char(i) end; for c in ('acdlpsuwxzAWg'):gmatch('.') do t[c] = all:gsub('[^%' .. c .. ']', '') end; return t
      =('a'):match('[a')
      =('a'):match('%')
      =('a'):match('b%')
      =('a'):match('(a')
      =('a'):match('a)')
      =('a'):match('%1')
      =('a'):match('%f')
      =('a'):match('%b(')
      =('a'):match(('()'):rep(33))
      =#('a'):rep(1e5):match('^(.-)$')
      local t = {}; for k, v in ('a=1,b=2'):gmatch('(%w)=(%w)') do t[k] = v end; return t
      local t = {}; for w in ('a,,b'):gmatch('[^,]*') do t[#t + 1] = w end; return t
      =('a^a'):gmatch('^a')()
      =('abc'):gsub('', '-')
      =('abc'):gsub('%w', '%0%1%%', 2)
      =('aaa'):gsub('^a', '$&')
      =('abc'):gsub('()b', '%1%')
      =('abc'):gsub('.', {a = 1, b = false})
      =('abc'):gsub('(.)(.)', function(a, b) return b .. a end)
      =('abc'):gsub('.', '%2')
      =('abc'):gsub('.', {a = {}})
      =('abc'):gsub('.')
      =('ab cd'):gsub('(%w+)', function(w) return (w:gsub('(%w+)', '<%1>')) end)
    `.map(evalAndShow),
  },
  {
    name: 'table functions',
    run: lines`
      local t = {1, 2}; table.insert(t, 3); table.insert(t, 1, 0); table.insert(t, 9, 9); return t
      local t = {1}; table.insert(t, -1, 5); return t
      =table.insert({})
      =table.insert({}, 1, 2, 3)
      local t = {1, 2, 3}; return table.remove(t, 1), table.remove(t), t
      =table.remove({})
      =table.remove({1}, 5)
      =table.concat({1, 'a', 2.5}, ', '), table.concat({1, 2, 3}, 0, 2), table.concat({}, 'x')
      =table.concat({1, {}})
      =table.concat({1}, '', 1, 2)
      =table.getn({1, 2}), table.maxn({[7.5] = 1, 1}), table.foreach({a = 1}, show), table.foreachi({5}, show)
      =table.setn({}, 1)
      local t = {'b', 'c', 'a'}; table.sort(t); return t
      local t = {}; for i = 1, 300 do t[i] = i * 7919 % 101 end; table.sort(t); return t
      local t = {}; for i = 1, 50 do t[i] = i end; table.sort(t, function(a, b) return a % 3 < b % 3 end); return t
      =table.sort({1, 2, 3, 4, 5}, function() return true end)
      =table.sort({1, 1, 1, 1, 1}, function(a, b) return a <= b end)
      =table.sort({1, 'a'})
      =table.sort({}, 1)
    `.map(evalAndShow),
  },
  {
    name: 'math',
    run: lines`
      =math.floor(-1.5), math.ceil(-0.5), math.abs('-2'), math.sqrt(2), math.pi, math.huge
      =math.max(1, 3, 2), math.min(1, 0 / 0), math.min(0 / 0, 1)
      =math.max()
      =math.fmod(-5, 3), math.mod(5, 0), math.pow(2, 10), math.ldexp(1, -1074), math.deg(1), math.rad(1)
      ={math.modf(-2.5)}, {math.modf(1 / 0)}, {math.frexp(8)}, {math.frexp(5e-324)}, {math.frexp(0)}
      local t = {}; for f in ('sin cos tan asin acos atan sinh cosh tanh exp log log10'):gmatch('%w+') do t[f] = tostring(math[f](0.5)) end; return t
      =math.log(8, 2), math.log10(1000), math.log(0), math.atan2(1, 1)
      math.randomseed(42); return math.random(), math.random(10), math.random(-5, 5)
      math.randomseed(-1); for i = 1, 1000 do math.random() end; return math.random()
      =math.random(0)
      =math.random(2, 1)
      =math.random(1, 2, 3)
    `.map(evalAndShow),
  },
  {
    name: 'cjson.encode',
    run: lines`
      =cjson.encode({1, 'a', true, cjson.null, {}, {a = {1.5}}}), cjson.encode(nil)
      =cjson.encode('/"\\\b\f\n\r\t\0\31\127\128\255')
      =cjson.encode({1e14, 123456789012345, 0.1, 1e-7})
      =cjson.encode({[1] = 1, [3] = 3}), cjson.encode({[10] = 1}), cjson.encode({[0] = 1}), cjson.encode({[1.5] = 1})
      =cjson.encode({[11] = 1})
      =cjson.encode({[true] = 1})
      =cjson.encode(0 / 0)
      =cjson.encode(type)
      =cjson.encode()
      local t = {}; t[1] = t; return cjson.encode(t)
      local j = cjson.new(); return {j.encode_sparse_array(true)}, j.encode({[11] = 1})
      local j = cjson.new(); return j.encode_number_precision(3), j.encode(math.pi), cjson.encode(math.pi)
      local j = cjson.new(); return j.encode_invalid_numbers('null'), j.encode(1 / 0), j.encode_invalid_numbers('on'), j.encode(1 / 0)
      local j = cjson.new(); j.encode_max_depth(1); return j.encode({{}})
      =cjson.encode_number_precision(15)
      =cjson.encode_keep_buffer('maybe')
      =cjson.decode_max_depth(1, 2)
    `.map(evalAndShow),
  },
  {
    name: 'cjson.decode',
    run: lines`
      =cjson.decode(' {"a": [1, -2.5e1, null, true], "a2": {}, "1": ""} ')
      =cjson.decode('"\\u00e9\\ud83d\\ude00\\u0000\\/\\n\255"')
      =cjson.decode('[0x10, nan, -inf, +1, 01, 1.]')
      =cjson.decode('')
      =cjson.decode('[1,]')
      =cjson.decode('[1 2]')
      =cjson.decode('{1:2}')
      =cjson.decode('{"a" 2}')
      =cjson.decode('{"a":2')
      =cjson.decode('1 1')
      =cjson.decode('tru')
      =cjson.decode('-')
      =cjson.decode('"abc')
      =cjson.decode('"\\x"')
      =cjson.decode('"\\ud800"')
      =cjson.decode('1\0')
      =cjson.decode(('['):rep(1001))
      local j = cjson.new(); j.decode_invalid_numbers(false); return j.decode('0x10')
    `.map(evalAndShow),
  },
  {
    name: 'cmsgpack',
    run: lines`
      =cmsgpack.pack(0, 127, 128, 255, 256, 65535, 65536, 2 ^ 32, 2 ^ 62)
      =cmsgpack.pack(-1, -32, -33, -128, -129, -32768, -32769, -2 ^ 31, -2 ^ 31 - 1)
      =cmsgpack.pack(0.5, 0.1, 1 / 0, 2 ^ 64, nil, true, false, type)
      =cmsgpack.pack(('x'):rep(31), ('x'):rep(32), ('x'):rep(256)), cmsgpack.pack(('x'):rep(65536)):sub(1, 6)
      =cmsgpack.pack({}, {1, 2}, {a = 1}, {[2] = 1}, {('x'):rep(16):byte(1, -1)})
      local t = {}; t[1] = t; return cmsgpack.pack(t)
      =cmsgpack.pack()
      =cmsgpack.unpack(cmsgpack.pack(1, {a = {1.5, 'x'}}, nil, -2 ^ 40))
      =cmsgpack.unpack('\147\1\192\3'), cmsgpack.unpack('\207' .. ('\255'):rep(8))
      =cmsgpack.unpack('')
      =cmsgpack.unpack('\146\1')
      =cmsgpack.unpack('\221\127\255\255\255')
      =cmsgpack.unpack('\196\1a')
      =cmsgpack.unpack('\129\192\1')
      =cmsgpack.unpack(('\1'):rep(9000))
      ={cmsgpack.unpack_one('\1\2')}, {cmsgpack.unpack_one('\1\2', 1)}, cmsgpack.unpack_limit('\1\2\3', 2)
      =cmsgpack.unpack_one('\1', 2)
      =cmsgpack.unpack_limit('\1', -1)
    `.map(evalAndShow),
  },
  {
    name: 'bit and struct',
    run: lines`
      =bit.tobit(2 ^ 32 + 1), bit.tobit(2 ^ 31), bit.tobit(1.5), bit.tobit(2.5), bit.bnot('0')
      =bit.band(7, 6, 12), bit.bor(1, 2, 4), bit.bxor(1, 3), bit.bswap(0x12345678)
      =bit.lshift(1, 33), bit.rshift(-1, 0), bit.rshift(-1, 1), bit.arshift(-8, 1), bit.rol(-2, 1), bit.ror(1, 1)
      =bit.tohex(255), bit.tohex(255, -4), bit.tohex(-1, 20), bit.tohex(1, 0)
      =bit.band()
      =struct.pack('>bHi3l', -1, 258, -2, 2 ^ 40), struct.pack('<fd', 1.5, 0.1)
      =struct.pack('sc2c0x', 'a', 'bcd', 'ef'), struct.pack('!4bi', 1, 2), struct.size('!bdh')
      =struct.unpack('>bBi3', '\255\255\255\255\254')
      =struct.unpack('Bc0s', '.\2abc\0', 2)
      =struct.unpack('i', 'abc')
      =struct.unpack('s', 'abc')
      =struct.unpack('c0', 'abc')
      =struct.unpack('b', 'a', 0)
      =struct.pack('c3', 'a')
      =struct.pack('i')
      =struct.pack('i33', 1)
      =struct.pack('!3')
      =struct.pack('?')
      =struct.size('s')
    `.map(evalAndShow),
  },
]
