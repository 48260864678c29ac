/* Replies of FUNCTION, FCALL and FCALL_RO. Only commands are listed; redis-server provides the expected replies. */
import { encodeFunctionDump } from '../../../../src/redis/scripting/function-dump.ts'
import { type Case, type Command, typeOnly, unordered } from '../script.ts'

const library = (name: string, body: string): string => `#!lua name=${name}\n${body}`
const one = (name: string, body: string): string =>
  `redis.register_function('${name}', function(keys, args) ${body} end)`
const load = (name: string, body: string): Command => ['FUNCTION', 'LOAD', library(name, body)]
const replace = (name: string, body: string): Command => ['FUNCTION', 'LOAD', 'REPLACE', library(name, body)]
const flagged = (flags: string, body: string): Command =>
  replace(
    'lib',
    `redis.register_function{function_name = 'f', flags = {${flags}}, callback = function(keys) ${body} end}`,
  )
const restore = (sources: string[], ...policy: string[]): Command => [
  'FUNCTION',
  'RESTORE',
  encodeFunctionDump(sources),
  ...policy,
]

const SET = "return redis.call('set', keys[1], 'v')"
const [A, B] = [library('a', one('f', 'return 1')), library('b', one('g', 'return 2'))]
const F = 'function() return 1 end'

const CASES: readonly Case[] = [
  {
    name: 'a function gets its keys and arguments',
    run: [
      load('lib', one('echo', 'return {keys, args}') + one('put', SET)),
      'FCALL echo 1 k a b',
      'FCALL ECHO 0',
      'FCALL put 1 k',
      'GET k',
      'FLUSHALL',
      'FCALL put 1 k',
      'FCALL nosuch 0',
      'FCALL nosuch x',
      'FCALL echo x',
      'FCALL echo -1',
      'FCALL echo 2 k',
    ],
  },
  {
    name: 'a library keeps its local variables',
    run: [load('lib', `local n = 0 ${one('f', 'n = n + 1 return n')}`), 'FCALL f 1 k', 'FCALL f 1 k'],
  },
  {
    name: 'functions see the standard libraries, and errors name them',
    run: [
      'return cjson.encode({string.rep("a", 2), math.floor(1.5)})',
      '\nerror("x")',
      'return KEYS',
      'x = 1',
      "return redis.call('nosuch')",
      `redis.register_function('g', ${F})`,
      'return redis.replicate_commands',
      'redis.setresp(3) return true',
    ].flatMap((body) => [replace('lib', one('f', body)), 'FCALL f 0']),
  },
  {
    name: 'a library is loaded completely or not at all',
    run: [
      load('a', one('f', 'return 1')),
      load('a', 'return +'),
      load('A', one('h', '')),
      load('b', one('g', '') + one('F', '')),
      'FCALL g 0',
      replace('a', `${one('f', 'return 2')} error('x')`),
      'FCALL f 0',
      replace('a', one('g', 'return 3')),
      'FCALL f 0',
      'FCALL g 0',
      'FUNCTION DELETE a',
      'FUNCTION DELETE a',
      'FCALL g 0',
      'FUNCTION LOAD NOSUCH x',
      'FUNCTION LOAD REPLACE',
    ],
  },
  {
    name: 'the first line names the engine and the library',
    run: [
      '',
      '#!lua',
      '#!lua\n',
      '#!js name=a\n',
      '#! name=a\n',
      '#!lua name=a name=b\n',
      '#!lua x=1\n',
      '#!lua name=a-b\n',
      '#!lua name=\n',
      '#!lua "\n',
      '#!LUA NAME="ok"\n',
    ].map((line) => ['FUNCTION', 'LOAD', line + one('f', '')]),
  },
  {
    name: 'redis.register_function checks its arguments',
    run: [
      '()',
      "('f')",
      `('f', ${F}, 1)`,
      `({}, ${F})`,
      "('f', 'g')",
      `('a b', ${F})`,
      `('', ${F})`,
      `(12, ${F})`,
      `('f', ${F}) redis.register_function('f', ${F})`,
      "{function_name = 'f'}",
      `{callback = ${F}}`,
      `{function_name = {}, callback = ${F}}`,
      "{function_name = 'f', callback = 1}",
      '{[true] = 1}',
      ...[
        'description = {}',
        'nosuch = 1',
        "flags = 'x'",
        "flags = {'nosuch'}",
        'flags = {{}}',
        "FLAGS = {'NO-WRITES'}",
      ].map((field) => `{function_name = 'f', callback = ${F}, ${field}}`),
    ].map((call) => replace('lib', `redis.register_function${call}`)),
  },
  {
    name: 'code that loads a library can only register functions',
    run: [
      '',
      'return +',
      "redis.call('ping')",
      'redis.setresp(3)',
      'math.random()',
      'x = 1',
      'redis.x = 1',
      'local s = tostring(1)',
      'local a = nil + 1',
      `redis.log(redis.LOG_DEBUG, redis.REDIS_VERSION) ${one('f', '')}`,
      `local r = redis ${one('f', `r.register_function('g', ${F})`)}`,
    ]
      .map((body) => replace('lib', body))
      .concat('FCALL f 0'),
  },
  { name: 'loading has a time limit', protocol: 2, run: [load('lib', 'while true do end'), 'FUNCTION LIST'] },
  {
    name: 'only functions with no-writes run read-only',
    run: [
      flagged('', 'return 1'),
      'FCALL_RO f 1 k',
      flagged("'no-writes'", 'return 1'),
      'FCALL_RO f 1 k',
      flagged("'no-writes'", SET),
      'FCALL f 1 k',
      'FCALL_RO f 1 k',
    ],
  },
  {
    name: 'LIST and STATS describe the libraries',
    run: [
      'FUNCTION LIST',
      'FUNCTION STATS',
      load('other', one('g', '')),
      load(
        'lib',
        `redis.register_function{function_name = 'F', description = 'text', flags = {'allow-oom', 'no-writes'}, callback = ${F}}`,
      ),
      unordered('FUNCTION LIST'),
      'FUNCTION LIST LIBRARYNAME L?b* WITHCODE',
      'FUNCTION LIST LIBRARYNAME',
      'FUNCTION LIST WITHCODE WITHCODE',
      'FUNCTION LIST x',
      'FUNCTION STATS',
      'FUNCTION KILL',
      typeOnly('FUNCTION HELP'),
      'FUNCTION FLUSH x',
      'FUNCTION FLUSH SYNC x',
      'FUNCTION FLUSH ASYNC',
      'FUNCTION STATS',
    ],
  },
  {
    name: 'RESTORE follows its policy',
    run: [
      // The payload has an older RDB version here. function-dump.test.ts checks that Redis accepts it.
      typeOnly('FUNCTION DUMP'),
      restore([A]),
      restore([A, B]),
      'FCALL g 0',
      restore([A, B], 'replace'),
      'FCALL g 0',
      restore([library('c', one('f', ''))], 'REPLACE'),
      restore([B], 'FLUSH'),
      'FCALL f 0',
      restore([A, A]),
      restore([A, 'x'], 'FLUSH'),
      'FCALL g 0',
      restore([A], 'x'),
      restore([A], 'FLUSH', 'x'),
      'FUNCTION RESTORE x',
      'FUNCTION RESTORE "\\n\\x00aaaaaaaa"',
    ],
  },
]

/** FLUSHALL does not delete the previous case's functions. */
export const cases: readonly Case[] = CASES.map((each) => ({ ...each, run: ['FUNCTION FLUSH', ...each.run] }))
