/*
 * Conformance cases for features added after Redis 7.4, compared with Redis 8.
 */
import { type Case, head, near } from '../script.ts'
import { aboutCommands } from './commands.ts'

const STREAM = ['1', '2', '3', '4'].map((id) => `XADD s ${id} f v`)
const GROUPS = [
  ...STREAM,
  'XGROUP CREATE s g 0',
  'XGROUP CREATE s h 0',
  'XREADGROUP GROUP g c COUNT 3 STREAMS s >',
  'XREADGROUP GROUP h c COUNT 2 STREAMS s >',
  'XACK s h 1',
]
const STATE = ['XRANGE s - +', 'XPENDING s g', 'XPENDING s h', 'DEL s']
const POLICIES = ['', 'KEEPREF', 'DELREF', 'ACKED']
const [INT64_MIN, INT64_MAX] = ['-9223372036854775808', '9223372036854775807']
const AT = 33_177_117_420

/** Runs INCREX with each of the options, with and without SATURATE, on a key with each of the values. */
function incrementsOf(values: readonly string[], options: readonly string[]): string[] {
  const requests = options.flatMap((option) => [`INCREX k ${option}`, `INCREX k ${option} SATURATE`])
  const setups = ['DEL k', ...values.map((value) => `SET k ${value}`)]
  return setups.flatMap((setup) => requests.flatMap((request) => [setup, request, 'GET k']))
}

// biome-ignore format: many short options
const BAD_INCREX_OPTIONS = ['FOO', 'NX', 'KEEPTTL', 'BYINT', 'LBOUND', 'EX', 'BYINT 1 BYINT 1', 'BYINT 1 BYFLOAT 1', 'BYFLOAT 1 BYFLOAT 1', 'LBOUND 1 LBOUND 1', 'UBOUND 1 UBOUND 1', 'SATURATE SATURATE', 'EX 9 EX 9', 'EX 9 PX 9', 'EX 9 ENX ENX', 'EX 9 PERSIST', 'PERSIST EX 9', 'PERSIST PERSIST', 'PERSIST ENX', 'ENX PERSIST', 'ENX', 'BYINT x FOO', 'BYINT 1.5', 'BYINT 9223372036854775808', 'BYFLOAT nan FOO', 'BYFLOAT -inf FOO', 'LBOUND x FOO', 'LBOUND x BYINT x', 'UBOUND x LBOUND x', 'UBOUND 1.5', 'UBOUND x LBOUND x BYFLOAT 1', 'BYFLOAT 1 UBOUND x', 'BYFLOAT 1 LBOUND inf', 'BYFLOAT 1 UBOUND -inf', 'ENX LBOUND 2 UBOUND 1', 'EX 0 LBOUND 2 UBOUND 1', 'EX x FOO', 'EX x', 'EX 0', 'PXAT -1', `EX ${INT64_MAX}`, 'BYFLOAT 1 ENX', 'BYFLOAT 1 PX 0']

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'SET IFEQ and IFNE', run: ['SET k a IFNE b', 'SET k b IFNE a', 'SET k b IFNE c GET', 'SET k c IFEQ b', 'SET k d IFEQ c IFNE c', 'RPUSH l a', 'SET l v IFNE a', 'GET k'] },
  { name: 'DELEX removes a key, if its value meets the condition', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __keyevent*', 'DELEX k', 'DELEX k IFNE a', 'SET k a', 'DELEX k IFEQ b', 'DELEX k IFNE a', 'DELEX k IFEQ', 'DELEX k IFEQ a b', 'DELEX k IFEQ a', 'SET k a', 'DELEX k ifne b', 'RPUSH l a', 'DELEX l IFEQ a', 'DELEX l', 'DBSIZE'] },
  { name: 'BITOP DIFF, DIFF1, ANDOR and ONE', run: ['SET a "\\xff\\x0f\\x33"', 'SET b "\\x55"', ['SET', 'c', '\x1e\xa7'.repeat(40)], ...['DIFF', 'DIFF1', 'ANDOR', 'ONE'].flatMap((name) => ['a', 'a b', 'b a c', 'c a b', 'none a', 'a none', 'none none', 'a a'].flatMap((keys) => [`BITOP ${name} d ${keys}`, 'GET d']))] },
  { name: 'XDELEX says what becomes of pending entries', run: POLICIES.flatMap((policy) => [...GROUPS, 'XACK s g 1', `XDELEX s ${policy} IDS 6 1 2 3 4 9 1`, ...STATE]) },
  { name: 'XACKDEL acknowledges and removes', run: POLICIES.flatMap((policy) => [...GROUPS, `XACKDEL s g ${policy} IDS 6 1 2 3 4 9 1`, ...STATE]) },
  { name: 'XDELEX and XACKDEL check their arguments', run: ['XDELEX none IDS 2 1 2', 'XACKDEL none g IDS 1 1', ...GROUPS, 'XACKDEL s none IDS 1 1', ...['IDS 0 1', 'IDS x 1', 'IDS 2 1', 'IDS 1 1 2', 'IDS 2 1 x', 'ACKED DELREF IDS 1 1', 'ACKED 1 1', 'IDS 1 4 DELREF'].flatMap((args) => [`XDELEX s ${args}`, `XACKDEL s g ${args}`]), ...STATE, 'SET s v', 'XDELEX s IDS 1 1', 'XACKDEL s g IDS 1 1'] },
  { name: 'INCREX limits a rate', run: [...Array.from({ length: 4 }, () => 'INCREX k UBOUND 3 EX 1000 ENX'), near('TTL k', 5), 'GET k', 'OBJECT ENCODING k', 'increx k byfloat 1', 'OBJECT ENCODING k', 'increx k byint -2', 'OBJECT ENCODING k', head('COMMAND INFO increx', 9)] },
  { name: 'INCREX keeps an integer within its bounds', run: incrementsOf(['10', '-10', INT64_MAX, INT64_MIN, '1.5', '010', 'x'], ['', 'BYINT 0', 'BYINT -1', `BYINT ${INT64_MAX}`, `BYINT ${INT64_MIN}`, 'UBOUND 11', 'UBOUND 0', 'UBOUND -1', 'UBOUND -5', 'BYINT -1 LBOUND -11', 'BYINT -1 LBOUND -1', 'BYINT -1 LBOUND 0 UBOUND 5', 'LBOUND 50 UBOUND 50']) },
  { name: 'INCREX keeps a float within its bounds', run: incrementsOf(['10.5', '-0', '1e20', '1e4932', '-1e4932', 'inf', 'x'], ['0.1', '-1e-30', '1e4932', '-1e4932', '0.5 UBOUND 11', '0.6 UBOUND 11', '-20 LBOUND -0.25', '1e4932 UBOUND 5', '1e4932 UBOUND inf', '1 UBOUND -1e4932', '1 LBOUND -inf UBOUND inf', '1 LBOUND inf UBOUND inf', '1 LBOUND -inf UBOUND -inf'].map((option) => `BYFLOAT ${option}`)) },
  { name: 'INCREX changes the expiry only with the value, and emits events', config: { 'notify-keyspace-events': 'AKEn' }, run: ['c2> PSUBSCRIBE __keyevent*', ...['DEL k', 'SET k 5', `SET k 5 EXAT ${AT}`].flatMap((setup) => ['', 'PERSIST', `EXAT ${AT + 1}`, `ENX PXAT ${AT}001`, 'PXAT 1', 'PXAT 1 ENX'].flatMap((expiry) => ['', 'BYFLOAT 0.5', 'UBOUND 0', 'BYFLOAT 1 UBOUND 0', 'UBOUND 5 SATURATE'].flatMap((option) => [setup, `INCREX k ${option} ${expiry}`, 'GET k', 'PEXPIRETIME k']))), 'INCREX k PX 1000000', near('TTL k', 5)] },
  { name: 'INCREX checks its arguments before the key', run: ['RPUSH l a', 'INCREX l', 'INCREX l BYFLOAT 1', ...BAD_INCREX_OPTIONS.flatMap((options) => [`INCREX k ${options}`, `INCREX l ${options}`]), 'EXISTS k'] },
  { name: 'only an applied INCREX aborts a transaction that watches its key', run: ['UBOUND 0', 'UBOUND 1'].flatMap((bound) => ['WATCH k', `INCREX k ${bound}`, 'MULTI', 'INCREX other', 'EXEC']) },
  aboutCommands('delex -2, increx -2, xdelex -5, xackdel -6'),
]
