/*
 * Conformance cases for features added after Redis 7.4, compared with Redis 8.
 */
import type { Case } from '../script.ts'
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

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'SET IFEQ and IFNE', run: ['SET k a IFNE b', 'SET k b IFNE a', 'SET k b IFNE c GET', 'SET k c IFEQ b', 'SET k d IFEQ c IFNE c', 'RPUSH l a', 'SET l v IFNE a', 'GET k'] },
  { name: 'DELEX removes a key, if its value meets the condition', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __keyevent*', 'DELEX k', 'DELEX k IFNE a', 'SET k a', 'DELEX k IFEQ b', 'DELEX k IFNE a', 'DELEX k IFEQ', 'DELEX k IFEQ a b', 'DELEX k IFEQ a', 'SET k a', 'DELEX k ifne b', 'RPUSH l a', 'DELEX l IFEQ a', 'DELEX l', 'DBSIZE'] },
  { name: 'BITOP DIFF, DIFF1, ANDOR and ONE', run: ['SET a "\\xff\\x0f\\x33"', 'SET b "\\x55"', ['SET', 'c', '\x1e\xa7'.repeat(40)], ...['DIFF', 'DIFF1', 'ANDOR', 'ONE'].flatMap((name) => ['a', 'a b', 'b a c', 'c a b', 'none a', 'a none', 'none none', 'a a'].flatMap((keys) => [`BITOP ${name} d ${keys}`, 'GET d']))] },
  { name: 'XDELEX says what becomes of pending entries', run: POLICIES.flatMap((policy) => [...GROUPS, 'XACK s g 1', `XDELEX s ${policy} IDS 6 1 2 3 4 9 1`, ...STATE]) },
  { name: 'XACKDEL acknowledges and removes', run: POLICIES.flatMap((policy) => [...GROUPS, `XACKDEL s g ${policy} IDS 6 1 2 3 4 9 1`, ...STATE]) },
  { name: 'XDELEX and XACKDEL check their arguments', run: ['XDELEX none IDS 2 1 2', 'XACKDEL none g IDS 1 1', ...GROUPS, 'XACKDEL s none IDS 1 1', ...['IDS 0 1', 'IDS x 1', 'IDS 2 1', 'IDS 1 1 2', 'IDS 2 1 x', 'ACKED DELREF IDS 1 1', 'ACKED 1 1', 'IDS 1 4 DELREF'].flatMap((args) => [`XDELEX s ${args}`, `XACKDEL s g ${args}`]), ...STATE, 'SET s v', 'XDELEX s IDS 1 1', 'XACKDEL s g IDS 1 1'] },
  aboutCommands('delex -2, xdelex -5, xackdel -6'),
]
