/*
 * The rules of the Lua 5.1 language, one script for each rule. redis-server provides the expected replies.
 */
import { evalAndShow, lines } from '../../../support/lua-text.ts'
import type { Case } from '../script.ts'

const asItIs = (script: string) => ['EVAL', script, '0']

export const cases: Case[] = [
  {
    name: "bad tokens are refused with Lua's messages",
    run: lines`
      return 'abc
      return 'abc¶'
      return "a\300"
      return 'a\
      return [[abc
      return [==[abc]=]
      return [=x
      --[[ never closed
      return 1..2
      return 0x
      return 1e
      return 12abc
      return 1 @ 2
      return 1 ~ 2
      return 1 != 2
      return 7 // 2
    `.map(asItIs),
  },
  {
    name: "bad syntax is refused with Lua's messages",
    run: lines`
      x
      x.y
      (x) = 1
      f() = 1
      x, f() = 1
      local 1
      local a.b
      local function a.b() end
      return return
      return 1 2
      return 1 'a\65'
      return 1 [[a]]
      return 1;;
      ;
      break
      while true do local function f() break end end
      while true do break local a end
      goto done
      if x end
      if x then¶¶
      do¶else
      for i do end
      for i, j = 1, 2 do end
      for i = 1 do end
      for i = 1, 2, 3, 4 do end
      repeat¶end
      return (1¶
      return {1¶2}
      return {[1]}
      return {,}
      return a:b
      local a = f¶(g)()
      function f(a,) end
      function f(..., a) end
      return function() return ... end
    `.map(asItIs),
  },
  {
    name: 'an uncaught error has its text and its position',
    run: lines`
      error('x')
      ¶¶error('x', 0)
      error()
      error(true)
      error(1.5)
      error({err = 'MINE text'})
      error('a\0b')
      local function f()¶error('x', 2)¶end¶f()
      local function f()¶return nil + 1¶end¶return f()
      loadstring('¶error("x")')()
      loadstring('\nerror("x")', '=name')()
      table.sort({{}, {}})
      local function f() return 1 + f() end f()
      coroutine.wrap(function()¶error('x')¶end)()
    `.map(asItIs),
  },
  {
    name: "the compiler has Lua's limits",
    run: lines`
      =loadstring('local a' .. (',a'):rep(199))
      =loadstring('local a' .. (',a'):rep(200))
      =loadstring('return ' .. ('('):rep(150) .. 1 .. (')'):rep(150))()
      =loadstring('return ' .. ('('):rep(300) .. 1 .. (')'):rep(300))
      =loadstring(('do '):rep(300))
      =loadstring('return ' .. ('{'):rep(300))
      =loadstring('return 1' .. (' .. 1'):rep(300))
      =loadstring('return select("#"' .. (',1'):rep(240) .. ')')()
      =loadstring('f(1' .. (',1'):rep(300) .. ')')
      =loadstring('local a = ... return a' .. ('+a'):rep(500))(1)
      =loadstring('local a = ... return a' .. (' or a'):rep(500))(false)
      =loadstring('local a = ... if a == 0' .. (' or a == 1'):rep(500) .. ' then return 1 end')(2)
      =loadstring('local a = ... if a then' .. (' elseif a then'):rep(1000) .. ' else return 7 end')()
      =#loadstring('return {' .. ('1,'):rep(70000) .. '}')()
      =loadstring('return {' .. ('a=1,'):rep(10000) .. '}')()
    `.map(evalAndShow),
  },
  {
    name: 'literals',
    run: lines`
      =0x10, 0XfF, 1e2, 1E-2, .5, 5., 007, 1e999, 0x1p4
      ='\a\b\f\n\r\t\v\\\"\'', '\65\0661\0', '\q\x41', '\255'
      ='a\¶b'
      =[[¶first¶second]], [==[a]]b]=]c]==], [[a[[b]]
      =1 --[==[ ]] ]==] + 1 --[ not long¶
      =loadstring('return [[a\r\nb\n\rc\rd\n\ne]]')()
      =pcall(loadstring('\r\n\n\r\r\rerror("x")', '=c'))
      =loadstring('\1')
      =loadstring('return \200')
    `.map(evalAndShow),
  },
  {
    name: 'arithmetic',
    run: lines`
      =1 + 2 * 3 - 4 / 8, 2 ^ 3 ^ 2, -2 ^ 2, 2 ^ -1, - -1, 1 - -1
      =5 % 3, -5 % 3, 5 % -3, 5.5 % 2, 1 % 0, 1 % math.huge
      =1 / 0, -1 / 0, 0 / 0, 1 ^ (0 / 0), 0 ^ 0, (-8) ^ 0.5
      =10 ^ 308, 10 ^ -5, 2 ^ 53 + 1, 2 ^ 1023, 2 ^ -1074
      ='10' + 1, '0x10' * '2', ' 1e1 ' - 0, -'2'
      =2147483647 + 1, 65536 * 65536
      ='a' + 1
      ='' + 1
      =1 + nil
      =-{}
    `.map(evalAndShow),
  },
  {
    name: 'comparison, logic, concatenation and length',
    run: lines`
      =1 == '1', nil == false, {} == {}, 0 / 0 == 0 / 0, 0 / 0 ~= 0 / 0
      ='a' < 'b', 'a' <= 'a', '' < 'a', '10' < '9', 'a\0a' < 'a\0b'
      =0 / 0 < 1, 0 / 0 >= 1, not (0 / 0 > 1)
      =1 < '2'
      =nil > 1
      ={} <= {}
      =0 and 1, '' and 1, nil and 1, false or nil, nil or false, cjson.null and 1
      =not 0, not nil, not 1 == 2, 1 or error('x')
      =1 .. 2, 1.5 .. '', 1e15 .. '', 2 ^ 53 .. '', 'a' .. 1 + 2
      ='a' .. nil
      =true .. 'a' .. {}
      =#'a\0b', #{}, #{1, 2, nil}, #{1, nil, 3}, #{nil, nil, 3}, #{1, nil, 3, nil}, #{n = 1}
      =#5
    `.map(evalAndShow),
  },
  {
    name: 'errors name the variable and the line',
    run: lines`
      local a; return a.b
      local a = {}; return a.b.c
      local a = {}; return a[1].c
      local a, k = {}, 'k'; return a[k].c
      local a; return (function() return a.b end)()
      local a; a.b = 1
      local a; a()
      local a = {}; a.b()
      local a = {}; a:b()
      local a; a:b()
      local a; return (a).b
      local a, b; return (a or b).c
      local a = {}; return 1 + a
      local a, b = 'x', {}; return a .. b .. a
      local a; return #a
      =_VERSION()
      =type.x
      =string.nothing()
      =KEYS[2] .. 'x'
      =ARGV + 1
      local a; a(error('the arguments come first'))
      local a; return 1 +¶a¶+ 2
      local a; a(¶1,¶2¶)
      local a; a.b =¶1 +¶2
      local a = {¶1,¶[nil] = 2,¶}
      for k in¶5 do¶end
      for i = 1,¶{}¶do¶end
      local r = string.rep; r()
      =('x'):rep()
      local t = {rep = string.rep}; t:rep(2)
      =pcall(string.rep)
      for k in next, 5 do end
    `.map(evalAndShow),
  },
  {
    name: 'assignment and scope',
    run: lines`
      local a, b, c = 1, 2; return a, b, c
      local a, b = 1, 2; a, b = b, a; return a, b
      local a, a = 1, 2; return a
      local a; a, a = 1, 2; return a
      local t, i = {}, 1; i, t[i] = 2, 'x'; return t
      local t, i = {}, 1; t[i], i = 'x', 2; return t
      local a = 1, error('extra values are evaluated')
      local a = 1; do local a = a + 1 end; return a
      local f = function() return f end; return f()
      local a = 1; local function f() a = 10; return 1 end; return a + f()
      local a = 1; local function f() a = 10; return 1 end; return a .. f()
      local a = 1; local function f() a = 10; return 10 end; return a == f()
      local a = 1; local function f() a = 10; return 1 end; return a, f()
      local t, i = {}, 1; local function f() i = 2; return 'x' end; t[i] = f(); return t
      local t, i = {}, 1; local function f() i = 2; return 'x' end; t[i], t.y = f(); return t
      local t = {1}; local function f() t = {2}; return 1 end; return t[f()]
      local i = 1; local function f() i = 2; return 'x' end; return {[i] = f()}
      local t = {a = {}}; function t.a.f(x) return x end; function t.a:m() return self == t.a end; return t.a.f(1), t.a:m()
    `.map(evalAndShow),
  },
  {
    name: 'loops and closures',
    run: lines`
      local t = {}; for i = 3, 1, -1 do t[#t + 1] = i end; return t
      local t = {}; for i = 0.1, 0.5, 0.1 do t[#t + 1] = i end; return t
      local t = {}; for i = '1', '2' do t[#t + 1] = i end; return t
      for i = 0.1, 1 do return i end
      for i = 2, 1, 0 do return i end
      for i = 1, 0 / 0 do return i end
      local n = 0; for i = 1, 3 do i = 'x'; n = n + 1 end; return n
      local n = 3; for i = 1, n do n = n + 1 end; return n
      for i = nil, 1 do end
      for i = 1, 2, 'x' do end
      local t = {}; for i = 1, 2 do t[i] = function() i = i + 1; return i end end; return t[1](), t[1](), t[2]()
      local t = {}; while #t < 2 do local a; t[#t + 1] = function() a = not a; return a end end; return t[1](), t[2]()
      local n = 0; repeat local done = n > 1; n = n + 1 until done; return n
      for i = 1, 2 do while true do if i then break else return end end; return i end
      for a, b, c in function() return false, 2, 3 end do return a, b, c end
      for a, b, c in pairs({5}) do return a, b, c end
      local n = 0; for _ in ipairs({1, false, nil, 4}) do n = n + 1 end; return n
      local t = {1, 2, a = 1, b = 2}; for k in pairs(t) do t[k] = nil end; return t
      local t, n = {a = 1, b = 2, c = 3}, 0; local k = next(t); while k do t[k] = nil; next(t); n = n + 1; k = next(t, k) end; return n
      for k, v in next, {5, 6}, 1 do return k, v end
      for k in {} do end
    `.map(evalAndShow),
  },
  {
    name: 'varargs, results and tail calls',
    run: lines`
      local function f() end; return f()
      local function f() end; return (f())
      local function f() return 1, 2 end; return f(), f()
      local function f() return 1, 2 end; return {f(), f()}, {f(), a = 1}, {(f())}, {a = 1, f(),}
      local function f(a, ...) return select('#', ...), ... end; return f(1, nil, nil)
      local function f(...) local a, b = ...; return a, b, (...) end; return f(1)
      local function f(...) return arg end; return f(1, nil, 3)
      local function f(...) return arg, ... end; return f(1)
      local function f(...) local t = {...}; t[1] = 2; return ... end; return f(1)
      local function f(a, a) return a end; return f(1, 2)
      =type'a', type{}, type[[a]]
      local function f(n) if n == 0 then return 'end' end return f(n - 1) end; return f(1e5)
      local g; local function f(n) if n > 0 then return g(n) end end; function g(n) return f(n - 1) end; return f(1e5)
      local t = setmetatable({}, {__call = function(t, n) if n > 0 then return t(n - 1) end end}); return t(1e5)
      local function f(n) return n == 0 and 0 or 1 + f(n - 1) end; return f(4000)
    `.map(evalAndShow),
  },
  {
    name: 'tables',
    run: lines`
      ={[1] = 'a', 'b'}, {'b', [1] = 'a'}, {a = 1, a = 2}, {1; 2}, {[2] = 2, 1}, {[1] = 1, nil}
      local t = {}; t[1], t['1'], t[1.5], t[true], t[0], t[-1], t[2 ^ 32 + 1] = 1, 2, 3, 4, 5, 6, 7; return t
      local t = {}; t[3] = 3; t[2] = 2; t[1] = 1; return #t
      local t = {1, 2, 3}; t[#t] = nil; t[#t] = nil; t[#t + 1] = 5; return t
      local t = {}; return t[nil], t[0 / 0]
      local t = {}; t[nil] = 1
      local t = {}; t[0 / 0] = nil
      local t = {}; for i = 1, 70000 do t[i] = i; t[i - 2] = nil end; return t
      local t = {}; for i = 1, 1000 do t['k' .. i] = i; t['k' .. i - 2] = nil end; return t
    `.map(evalAndShow),
  },
  {
    name: 'metatables',
    run: lines`
      =setmetatable({}, {__index = {a = 1}}).a, setmetatable({a = false}, {__index = {a = 1}}).a
      =setmetatable({}, {__index = function(t, k) return k, 2 end})[nil]
      =setmetatable({}, {__index = 5}).a
      =setmetatable({}, {__index = 'text'}).len
      local t = {}; return setmetatable(t, {__index = t}).a
      local t = {}; setmetatable(t, {__newindex = t}).a = 1
      local u = {}; local t = setmetatable({a = 1}, {__newindex = u}); t.a, t.b = 2, 3; return t, u
      =setmetatable({}, {__call = function(...) return ... end})(1, 2)
      =setmetatable({}, {__call = {}})()
      local t = setmetatable({}, {__add = show, __sub = show, __mul = show}); return t + 1, 'a' - t, t * t
      local t = setmetatable({}, {__div = show, __mod = show, __pow = show, __unm = show}); return t / 1, 2 % t, t ^ nil, -t
      local t = setmetatable({}, {__concat = show}); return 1 .. 2 .. t, t .. 1 .. 2
      local t = setmetatable({}, {__add = 5}); return t + 1
      local m = {__eq = show}; return setmetatable({}, m) == setmetatable({}, m), setmetatable({}, m) == {}
      local t = setmetatable({}, {__lt = function() return 1 end}); return t < t, t <= t, t >= t
      =setmetatable({}, {__lt = show}) < 1
      =#setmetatable({1}, {__len = show})
      =tostring(setmetatable({}, {__tostring = function() return 5 end}))
      =getmetatable(setmetatable({}, {__metatable = false})), getmetatable(1), getmetatable('').__index == string
      =setmetatable(setmetatable({}, {__metatable = 1}), {})
      =('x').y, ('x')[1]
      local s = 'x'; s.y = 1
    `.map(evalAndShow),
  },
  {
    name: 'globals and libraries are protected',
    run: lines`
      a = 1
      function f() end
      KEYS = {}
      =print
      =os
      =setfenv
      =_G[1]
      =_G[nil]
      =_G._G == _G, _G.KEYS, rawget(_G, 'ARGV'), rawget(_G, 'x'), loadstring('return KEYS')()
      KEYS[2] = 'more'; return KEYS
      redis.call = nil
      cjson.encode = nil
      cmsgpack.x = 1
      bit.x = 1
      string.x = 1
      rawset(_G, 'a', 1)
      setmetatable(_G, nil)
      setmetatable(math, {})
      getmetatable(_G).__index = nil
      getmetatable('').__index = nil
      table.insert(table, 1)
      setmetatable({}, {__newindex = _G}).a = 1
      =string, table, math, coroutine, bit, struct, cjson
      local names = {}; for name in pairs(_G) do names[name] = name ~= '__redis__err__handler' and name ~= 'server' or nil end; return names
    `.map(evalAndShow),
  },
  {
    name: 'names of JavaScript are ordinary names',
    run: lines`
      =constructor
      =__proto__
      =globalThis
      =process
      =eval
      local this, arguments, eval, undefined, yield, let, new = 1, 2, 3, 4, 5, 6, 7; return this, arguments, eval, undefined, yield, let, new
      =({}).constructor, ({}).__proto__, ({1}).length, (''):len(), ('').constructor, KEYS.array
      ={__proto__ = {a = 1}, toString = 2}
      =type.constructor
      =cjson.decode('{"__proto__":{"a":1},"constructor":2}')
      =collectgarbage('constructor')
    `.map(evalAndShow),
  },
  {
    name: 'errors are caught',
    run: lines`
      =pcall(error, 'x')
      =pcall(error)
      =pcall()
      =pcall(5)
      =pcall(error, {err = 'x'})
      =pcall(error, {code = 1})
      =pcall(error, {err = {}})
      =pcall(error, setmetatable({}, {__index = {err = 'x'}}))
      =pcall(pcall, error, 'x')
      =pcall(function(...) return ... end, 1, nil)
      =pcall(function() error(12) end)
      =pcall(function() error('x', 2) end)
      =pcall(function()¶error('x', 3) end)
      =pcall(function() error('x', 50) end)
      local function f() error('x', 2) end; local function g() return f() end; g()
      local t = setmetatable({}, {__index = function() error('x', 2) end})¶return t.a
      =xpcall(function() error({err = 'x'}) end, show)
      =xpcall(function(...) return 1, ... end, show, 2)
      =xpcall(error, error)
      =xpcall(error, function(e) return e or error('again') end)
      =xpcall(error, nil)
      =xpcall(error)
      local function f() return 1 + f() end; return pcall(f)
    `.map(evalAndShow),
  },
  {
    name: 'coroutines',
    run: lines`
      local c = coroutine.wrap(function(a) return coroutine.yield(a + 1, 0) end); return {c(1)}, c(5, 6)
      local c = coroutine.create(function() end); return coroutine.status(c), coroutine.resume(c), coroutine.status(c), coroutine.resume(c)
      local c; c = coroutine.create(function() return coroutine.running() == c, coroutine.status(c), coroutine.resume(c) end); return coroutine.resume(c)
      local c; c = coroutine.create(function() return coroutine.wrap(function() return coroutine.resume(c) end)() end); return coroutine.resume(c)
      =coroutine.running()
      =coroutine.yield()
      =coroutine.create(type)
      =coroutine.resume({})
      =coroutine.resume(coroutine.create(function() error({err = 'x'}) end))
      =coroutine.resume(coroutine.create(function() error('x', 2) end))
      local c = coroutine.wrap(function() end); c(); c()
      =coroutine.wrap(function() return pcall(coroutine.yield) end)()
      =coroutine.wrap(function() return setmetatable({}, {__index = function() coroutine.yield() end}).a end)()
      =coroutine.wrap(function() for _ in function() coroutine.yield() end do end end)()
      =coroutine.wrap(function() setmetatable({}, {__call = function() coroutine.yield(1) end})() end)()
      =coroutine.wrap(function() loadstring('(...)(1)')(coroutine.yield) end)()
      local function f(n) if n > 0 then f(n - 1); coroutine.yield(n) end end; local s = 0; for n in coroutine.wrap(function() f(500) end) do s = s + n end; return s
      local function f(n) if n > 0 then return f(n - 1) end coroutine.yield(7) end; return coroutine.wrap(f)(3e4)
      local function f() error('x', 2) end; local function g() return f() end¶g(coroutine)
      =coroutine.wrap(function() return redis.call('ping') end)()
    `.map(evalAndShow),
  },
]
