/*
 * Generates random, terminating Lua programs that log their results. They cover expressions, loops, closures, varargs,
 * metatables, errors and coroutines.
 *
 * A variable's first letter encodes its type, so most operations succeed; occasionally an operand has an arbitrary
 * type. The programs avoid the known differences listed in docs/internals/lua.md: key order, `#` with holes, the sign of
 * NaN, and recursion depth (bounded by a fuel counter).
 */
import { SHOW } from '../../support/lua-text.ts'
import type { Prng } from '../../support/prng.ts'

/**
 * In a rule, `$x` expands symbol x, `@x` picks a visible variable, and `$+x` declares a new one. A new variable becomes
 * visible at `$!`, and `$<` and `$>` delimit a scope. The first two rules of each symbol terminate the recursion.
 */
const GRAMMAR: Record<string, readonly string[]> = {
  // Numbers
  n: [
    '@n',
    '$d',
    '@n',
    '$n + $n',
    '$n - $n',
    '($n * $n)',
    '$n / 4',
    '$n % 7',
    '(- @n)',
    '$d ^ 2',
    '#@s',
    '#@t',
    '($n +\n$n)',
    '(pass($b and $n or $n))',
    'math.floor($n)',
    'math.max($n, $n)',
    "select('#', $l)",
    "('3' * $n)",
    'bump()',
    'bit.bxor($d, #@s)',
    '(@o + $a)',
    '($n % @o)',
  ],
  d: ['1', '2', '3', '5', '0.5', '10', '255', '1000'],
  // Strings
  s: [
    '@s',
    '$w',
    '($s .. $s):sub(-20)',
    '($s .. $d .. $w)',
    '@s:upper()',
    '@s:sub($d, -$d)',
    'type($a)',
    'tostring($b)',
    '($a .. @o)',
    "('%s:%5.1f'):format($w, $d)",
    "(@s:match('%a+') or $s)",
    "(@s:gsub('%w', function($<$+s$!) $B return $w$> end, 2))",
    '@s:reverse()',
  ],
  w: ["'a'", "'hello world'", "''", "'12'", '"x,y"', ' [[k]] '],
  // Booleans
  b: [
    'true',
    'false',
    '($n < $n)',
    '($n >= $n)',
    '($s <= $s)',
    '($a == $a)',
    '(@n ~= $n)',
    '(not $a)',
    '($b and $b or $b)',
    '(@o < @o)',
    '(@o >= @o)',
    '($o == $o)',
  ],
  // Sequences, records, objects with metamethods, functions
  t: ['@t', '{$d, $d}', '{$d, $w, $d}', '{}', '{unpack(@t)}'],
  r: [
    '@r',
    '{}',
    '{x = $a, y = $a}',
    '{$l}',
    '{[$k] = $a, $l}',
    '{$a; x = $a,\n[$k] = $a}',
    'setmetatable({}, {__index = $r})',
  ],
  k: ["'x'", '$d', '$s', '$b', '$d'],
  o: ['@o', 'object($d)'],
  f: ['@f', 'pass', '$F', '$F'],
  F: [
    'function(...) return ... end',
    'function() end',
    'function($<$+a, $+a$!) spend() $B return $l$> end',
    'function($<$+a$!, ...) spend() local $+a, $+r = ..., {...}$! $B return $a, ...$> end',
    'function(...) spend() $B return arg end',
    'function() spend() $B return @f($l) end',
  ],
  // Any value, and lists of values
  a: [
    '@a',
    'nil',
    '($n)',
    '$s',
    '$b',
    '$r',
    '@r.x',
    '@r[$k]',
    '@t[$d]',
    '@o[$k]',
    '($a or $a)',
    '($a and $a)',
    '($c)',
    '@n',
  ],
  l: ['$a', '$a, $a', '$c', '$a, $c', '$c, $a', '$n,\n$l'],
  c: [
    '@f()',
    'pass($a)',
    '@f($l)',
    'pcall($f, $l)',
    'select(2, $a, $l)',
    'unpack(@t)',
    '@o($l)',
    '@o:method($l)',
    'xpcall($f, pass)',
    "@s:find('(l+)')",
  ],
  // Blocks and statements
  B: ['$<$S$>', '$<$S;\n$S$>', '$<$S;\n$S;\n$S$>'],
  S: [
    'log($l)',
    'log(@n, @s, @a)',
    'log($l)',
    '$c',
    'local $+n = $n$!',
    'local $+s, $+t = $s, $t$!',
    'local $+a, $+a, $+a = $l$!',
    'local $+r, $+o = $r, $o$!',
    'local $+f = $f$!',
    'local function $+f$!($<$+a$!) spend() $B return $l$> end',
    '@n = $n',
    '@s = $s',
    '@f = $F',
    '@a, @a = $l',
    '@n, @n = @n, $n',
    '@r[$k] = $a',
    '@r.x, @a, @r[@s] = $l',
    '@r[@s], @s, @r = $a, $s, $r',
    '@o[$k] = $a',
    'table.insert(@t, $d)',
    'log(table.remove(@t, 1))',
    'if $a then $B end',
    'if $b then $B elseif $b or $a then $B else $B end',
    'do $B end',
    'if $b and $b then return $l end',
    'for $<$+n = 1, 3$! do spend() $B$> end',
    'for $<$+n = $d, 1, -2$! do spend() $B if $b then break end$> end',
    'for $<$+n, $+a in ipairs($t)$! do spend() $B$> end',
    'for $<$+s, $+a in pairs({x = $a})$! do $B$> end',
    "for $<$+s in @s:gmatch('%a+')$! do spend() $B$> end",
    'do local i = 3 while i > 1 and $a do i = i - 1 $B end end',
    'do local i = 1 repeat $<i = i + 1 local $+a = $a$!; $S until i > 3 or @a$> end',
    'log(pcall(function() $B error($s, $d % 4) end))',
    'log(pcall(function() $B error($r) end))',
    'log(pcall(function() assert($a, $s) $B end))',
  ],
  // Coroutine statements. Only some programs use them, because they change how the whole program is compiled.
  C: [
    'log(coroutine.running() and coroutine.yield($l))',
    'log(coroutine.resume(coroutine.create($F), $l))',
    'local $+f = coroutine.wrap(function(...) spend() $B log(coroutine.yield(...)) $B return $l end)$!',
    'for $<$+a in coroutine.wrap(function() spend() $B coroutine.yield($l) $B end)$! do spend() $B$> end',
  ],
}

const PRELUDE = `${SHOW}
local logged, fuel, meta = {}, 60, {}
local function log(...) logged[#logged + 1] = show(...) end
local function pass(...) return ... end
local function spend() fuel = fuel - 1 if fuel < 1 then error('no fuel') end end
local function object(id) return setmetatable({id = id, method = pass}, meta) end
for event, result in pairs({add = 1, mod = 2, concat = 'c', index = 3, newindex = 4, call = 5, lt = false, eq = 6}) do
  meta['__' .. event] = function(...) log(event, ...) return result, event end
end`
const VARIABLES = `local n0, s0, t0, r0, o0, f0, a0 = 4, 'hello', {1, 2}, {x = 1}, object(7), pass
local function bump() n0 = n0 + 1 return n0 end`

export function randomProgram(prng: Prng): string {
  const scopes = [{ visible: [...'nstrofa'].map((type) => `${type}0`), pending: [] as string[] }]
  const usesCoroutines = prng.chance(0.25)
  const expand = (rule: string, depth: number): string =>
    rule.replace(/(\$\+|\$|@)(.)/g, (_, mark: string, symbol: string) => {
      const { visible, pending } = scopes.at(-1)!
      if (mark === '@') return prng.pick(visible.filter((name) => name[0] === symbol))
      // Few names, so that they shadow each other.
      if (mark === '$+') return pending[pending.push(symbol + prng.below(4)) - 1]!
      if (symbol === '<') scopes.push({ visible: [...visible], pending: [] })
      else if (symbol === '>') scopes.pop()
      else if (symbol === '!') visible.push(...pending.splice(0))
      else return expand(prng.pick(rulesOf(symbol, depth)), depth - 1)
      return ''
    })
  const rulesOf = (symbol: string, depth: number): readonly string[] => {
    if (symbol === 'n' && prng.chance(0.02)) return ['@a', '@r.y', '@s', '$b']
    if (symbol === 's' && prng.chance(0.02)) return ['@r', 'nil', '$b']
    if (symbol === 'S' && depth > 0 && usesCoroutines && prng.chance(0.2)) return GRAMMAR.C!
    return depth > 0 || 'dw'.includes(symbol) ? GRAMMAR[symbol]! : GRAMMAR[symbol]!.slice(0, 2)
  }
  const part = `log(pcall(function() ${VARIABLES} $<$S;\n$S;\n$S;\n$S;\nreturn @n, @s, @r, @t, @a$> end))\n`
  return `${PRELUDE}\n${expand(part.repeat(2), prng.between(3, 6))}return logged`
}
