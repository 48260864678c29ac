/*
 * Replies of EVAL, EVALSHA and SCRIPT, and of the `redis` table in scripts. Only commands are listed; redis-server provides the
 * expected replies. All keys have one tag, so the cases run in a mesh too.
 */
import { shaOf } from '../../../../src/redis/scripting/script-cache.ts'
import { type Case, type Command, typeOnly } from '../script.ts'

const lua = (source: string, ...args: string[]): Command => ['EVAL', source, '2', '{t}a', '{t}b', ...args]
/** One script per line. */
const lines = (text: string): Command[] =>
  text
    .trim()
    .split(/\n\s*/)
    .map((line) => lua(line))
const flagged = (flags: string, body: string): string => `#!lua flags=${flags}\n${body}`

const ECHO = 'return {KEYS, ARGV}'
const SET = "return redis.call('set', KEYS[1], 'v')"
const GET = "return redis.call('get', KEYS[1])"
const FILL = [
  'HSET {t}h f v',
  'SADD {t}s m',
  'ZADD {t}z 1.5 m inf n',
  'RPUSH {t}l a "" c',
  'SET {t}a 9223372036854775806',
]
const READS = [
  "'hgetall','{t}h'",
  "'smembers','{t}s'",
  "'zscore','{t}z','m'",
  "'zscore','{t}z','n'",
  "'zrange','{t}z',0,-1,'withscores'",
  "'lrange','{t}l',0,-1",
  "'get','{t}none'",
  "'lpop','{t}none',2",
  "'mget','{t}a','{t}none'",
  "'type','{t}l'",
  "'ttl','{t}none'",
  "'incrby','{t}a',0",
  "'get','{t}l'",
]

export const cases: readonly Case[] = [
  {
    name: 'KEYS and ARGV hold the arguments byte for byte',
    run: [
      lua(ECHO),
      lua(ECHO, '', 'x', '\0\xff\r\n', 'y'.repeat(70_000)),
      ['EVAL', ECHO, '0'],
      ['EVAL', ECHO, '0', 'a'],
      ['EVAL', SET, '1', '\0\xfe\r\n'],
      ['GET', '\0\xfe\r\n'],
      ['EVAL', '', '0'],
    ],
  },
  {
    name: 'a wrong number of keys is refused',
    run: ['-1', '2', 'x', '1.0', '', '9223372036854775807', '9223372036854775808'].flatMap((count) => [
      ['EVAL', 'return 1', count, 'k'],
      ['EVALSHA', 'f'.repeat(40), count, 'k'],
      ['EVALSHA', 'short', count, 'k'],
    ]),
  },
  {
    name: 'Lua values become replies',
    run: lines(String.raw`
      return
      return nil
      return true
      return false
      return {true, false, 1}
      return 1, 2
      return {3.99, -3.99, -0.5, 2^53, 2^62, 2^63, -2^63, 1e300, 10/0, -10/0, 0/0}
      return {1, 2, nil, 4}
      return {a = 1}
      return {{}, {{}}, 'x'}
      return {ok = 'fine'}
      return {ok = 'two\r\nlines\0more'}
      return {ok = 5, 1}
      return {err = 'MY error'}
      return {err = 'two\r\nlines\r\n'}
      return {err = '-MY error'}
      return {err = 'A\0b'}
      return {err = ''}
      return {err = 5}
      return {1, {err = 'INNER error'}, {ok = 'x', err = 'Y'}}
      return {double = 1.25}
      return {double = '1.25'}
      return {double = 1/0}
      return {big_number = '12345678901234567890\r\n1'}
      return {verbatim_string = {format = 'txt', string = 'a\255b'}}
      return {verbatim_string = {format = 'm', string = ''}}
      return {verbatim_string = {format = 'markdown', string = 'x'}}
      return {verbatim_string = {string = 'x'}}
      return {map = {a = {1, 2}}}
      return {map = {}}
      return {set = {a = false}}
      return {map = 1, set = 2}
      return {function() end, cjson.null, coroutine.create(function() end), 4}
      return _G
      return setmetatable({}, {__index = function() return 'x' end})
      redis.setresp(3) return {true, false}
      redis.setresp(3) return nil`),
  },
  {
    name: 'replies become Lua values in both protocols',
    run: [
      ...FILL,
      ...[2, 3].flatMap((resp) =>
        READS.flatMap((args) => [
          lua(`redis.setresp(${resp}) return redis.pcall(${args})`),
          lua(
            `redis.setresp(${resp}) local r = redis.pcall(${args}) if type(r) ~= 'table' then return type(r) .. tostring(r) end local t = {} for k, v in pairs(r) do t[#t + 1] = k .. type(v) end table.sort(t) return t`,
          ),
        ]),
      ),
    ],
  },
  {
    name: 'numbers are passed to commands in their shortest form',
    run: [
      '0',
      '-0',
      '7',
      '-12',
      '0.1',
      '1/3',
      '1e15',
      '1e17',
      '2^53',
      '2^62',
      '5e18',
      '2^63',
      '1e100',
      '1e-7',
      '1/0',
      '-1/0',
      '1700000000000 * 4096',
    ].map((number) => lua(`return redis.call('echo', ${number})`)),
  },
  {
    name: 'redis.call raises errors and redis.pcall returns them',
    run: [
      'RPUSH {t}a x',
      ...[
        '',
        "'nosuch'",
        "'get'",
        "'get', KEYS[1]",
        "'get', {}",
        "'get', nil",
        "'get', true",
        "'multi'",
        "'eval', 'return 1', 0",
        "'subscribe', 'c'",
        "'object'",
        "'object', 'nosuch'",
        "'client', 'id'",
        "'expire', KEYS[1], 'x'",
        "'wait', 0, -1",
      ].flatMap((args) => [
        lua(`\nreturn redis.call(${args})`),
        lua(`return redis.pcall(${args})`),
        lua(`local r = redis.pcall(${args}) return {r.err, r.ignore_error_stats_update}`),
        lua(`local ok, e = pcall(function() redis.call(${args}) end) return {tostring(ok), type(e), e}`),
      ]),
    ],
  },
  {
    name: 'an error names the script and the line',
    run: [
      lua('local a = 1\nlocal b = nil\nreturn a + b'),
      lua('return +'),
      lua(flagged('', 'return nosuch')),
      ...lines(`
      error('text')
      error('text', 0)
      error(42)
      error()
      error(true)
      error({err = 'MY error'})
      error({err = 'MY error', source = 'x', line = 7})
      error(redis.error_reply('MY error'))
      redis.call = 1
      rawset(redis, 'x', 1)
      return redis.nosuch`),
    ],
  },
  {
    name: 'writes before an error stay',
    run: [lua("redis.call('set', KEYS[1], 'v') error('late')"), 'GET {t}a'],
  },
  {
    name: 'the functions of the redis table check their arguments',
    run: [
      ...Object.entries({
        error_reply: ['', "'MY error'", "'word'", "'-MY error'", "''", "'-'", "'A b\\r\\n'", '1', "'a', 'b'"],
        status_reply: ['', "'fine'", '1', "'a', 'b'"],
        sha1hex: ['', "''", "'a\\0\\255'", '12.5', 'nil', '{}', "'a', 'b'"],
        setresp: ['', '1', '2', "'3'", '3.5', '2, 3'],
        set_repl: ['', 'redis.REPL_ALL', 'redis.REPL_NONE', '4', '-1', "'x'"],
        log: ['', 'redis.LOG_DEBUG', "redis.LOG_DEBUG, 'a', 1, {}", "'x', 'a'", "4, 'a'", "-1, 'a'"],
        acl_check_cmd: ['', "'get', 'k'", "'nosuch'", '{}'],
        breakpoint: [''],
        debug: ["'x'"],
        replicate_commands: [''],
      }).flatMap(([name, calls]) => calls.map((args) => lua(`return {redis.${name}(${args})}`))),
      lua(
        "local t = {} for k, v in pairs(redis) do t[#t + 1] = k .. ' ' .. ((type(v) == 'function' or k:find('VERSION')) and '' or v) end table.sort(t) return t",
      ),
    ],
  },
  {
    name: 'blocking commands do not block in a script',
    run: lines(`
      return redis.call('blpop', KEYS[1], 0)
      return redis.call('bzpopmin', KEYS[1], 0)
      return redis.call('blmove', KEYS[1], KEYS[2], 'left', 'left', 0)
      return redis.call('brpop', KEYS[1], 0)
      return redis.call('bzpopmax', KEYS[1], 0)
      return redis.call('brpoplpush', KEYS[1], KEYS[2], 0)
      return type(redis.call('wait', 9, 0))
      return redis.call('waitaof', 0, 9, 0)
      redis.call('rpush', KEYS[1], 'x', 'y') return redis.call('blpop', KEYS[2], KEYS[1], 0)
      return {redis.call('brpoplpush', KEYS[1], KEYS[2], 0), redis.call('lrange', KEYS[2], 0, -1)}`),
  },
  {
    name: 'TIME stands still during a script',
    run: lines(`
      local t, c = redis.call('time'), os.clock() while os.clock() < c + 0.005 do end return t[2] == redis.call('time')[2]`),
  },
  {
    name: 'os has only a clock, which advances while the script runs',
    run: lines(`
      local start = os.clock() while os.clock() == start do end return os.clock() > start
      return {(next(os)), (next(os, 'clock'))}
      return os.execute('true')
      os.clock = nil`),
  },
  {
    name: 'a blocked client is served after the script',
    run: [
      'c2> BLPOP {t}a 0',
      lua("redis.call('rpush', KEYS[1], 'x', 'y') return redis.call('lpop', KEYS[1])"),
      'await c2',
    ],
  },
  {
    name: 'SELECT in a script does not change the database of the client',
    run: [
      'SELECT 2',
      lua("redis.call('set', KEYS[1], 2) redis.call('select', 3) redis.call('set', KEYS[1], 3)"),
      'GET {t}a',
      lua(GET),
      'SELECT 3',
      'GET {t}a',
    ],
  },
  {
    name: 'time stands still in a script',
    run: [
      lua(
        "redis.call('set', KEYS[1], 'v', 'px', 1) local s = 0 for i = 1, 5e6 do s = s + i end return redis.call('get', KEYS[1])",
      ),
    ],
  },
  {
    name: 'scripts run in transactions and touch watched keys',
    run: [
      'MULTI',
      lua(SET),
      lua('error("x")'),
      ['SCRIPT', 'LOAD', GET],
      ['EVALSHA', shaOf(GET), '1', '{t}a'],
      'EXEC',
      'WATCH {t}a',
      lua(SET),
      'MULTI',
      'GET {t}a',
      'EXEC',
    ],
  },
  {
    name: 'the script cache holds loaded and evaluated scripts until it is flushed',
    run: [
      'SCRIPT FLUSH',
      ['EVALSHA', shaOf(GET), '1', 'k'],
      ['SCRIPT', 'LOAD', GET],
      ['EVALSHA', shaOf(GET).toUpperCase(), '1', 'k'],
      lua(SET),
      lua('return +'),
      ['SCRIPT', 'EXISTS', shaOf(GET), shaOf(SET).toUpperCase(), shaOf('return +'), 'x'],
      ...['a', 'b', 'c', 'd'].map((key) => ['EVALSHA', shaOf(SET), '1', key]),
      'FLUSHALL',
      ['EVALSHA', shaOf(GET), '1', 'k'],
      'SCRIPT LOAD "return +"',
      'SCRIPT FLUSH NOW',
      'SCRIPT FLUSH SYNC x',
      'SCRIPT FLUSH async',
      ['EVALSHA', shaOf(SET), '1', 'k'],
      ['SCRIPT', 'EXISTS', shaOf(GET)],
      'SCRIPT KILL',
      'SCRIPT NOSUCH',
      typeOnly('SCRIPT HELP'),
    ],
  },
  {
    name: 'read-only scripts cannot write',
    run: [SET, GET, "return redis.call('publish', 'c', 'm')"].flatMap((body) => [
      ['EVAL_RO', body, '1', 'k'],
      ['EVALSHA_RO', shaOf(body), '1', 'k'],
      lua(flagged('no-writes', body)),
      ['EVAL_RO', flagged('no-writes', body), '1', 'k'],
      ['EVAL_RO', flagged('', body), '1', 'k'],
    ]),
  },
  {
    name: 'the first line declares the flags',
    run: [
      '#!lua',
      '#!lua\n',
      '#!LUA\n',
      '#!\n',
      '#!js\n',
      '#!lua "\n',
      '#!lua name=x\n',
      '#!lua flags=nosuch\n',
      '#!lua flags=no-writes,\n',
      '#!lua flags=allow-oom,allow-stale flags=allow-cross-slot-keys\n',
      ' #!lua\n',
      '#lua\n',
    ].map((line) => lua(`${line}return 1`)),
  },
  {
    name: 'scripts obey their flags when memory is full',
    config: { maxmemory: '1' },
    run: [
      lua(SET),
      lua(GET),
      lua(flagged('', GET)),
      lua(flagged('no-writes', GET)),
      ['EVAL_RO', flagged('', GET), '1', 'k'],
      lua(flagged('allow-oom', SET)),
      lua(`redis.call('del', KEYS[2]) ${SET}`),
    ],
  },
  {
    name: 'COMMAND GETKEYS finds the declared keys',
    run: ['2 a b c', '0', '0 a', '3 a', '-1 a', 'x a'].flatMap((args) => [
      `COMMAND GETKEYS EVAL s ${args}`,
      `COMMAND GETKEYSANDFLAGS FCALL_RO f ${args}`,
    ]),
  },
  {
    name: 'SORT BY nosort orders a set inside a script, and when it stores',
    run: [
      'SADD {t}s pear fig apple kiwi date lime',
      `EVAL "return redis.call('SORT', KEYS[1], 'BY', 'nosort')" 1 {t}s`,
      'SORT {t}s BY nosort STORE {t}l',
      'LRANGE {t}l 0 -1',
    ],
  },
]
