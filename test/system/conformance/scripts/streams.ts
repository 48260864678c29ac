/*
 * Replies of the stream commands: ids, ranges, trimming, consumer groups, blocked readers and events. Only commands are
 * listed; redis-server provides the expected replies.
 */
import { type Case, masked, type Step, streamState, typeOnly } from '../script.ts'

const MAX = '18446744073709551615'
// biome-ignore format: many short words
const IDS = ['0', '0-0', '0-1', '0-*', '5', '5-', '-5', '5-*', '*-5', '5-5-5', '5--5', '5--05', '5--0', '+5', '" 5"', '"5 "', '"5- +7"', '005-007', '""', 'x', '1.5', '-', '+', '(', '(-', '(+', '(0', '(0-0', '(5', '$', '>', '"5\\x00x"', '999999999999999-999999999999999', '(999999999999999-999999999999999', '(1000000000000000-0', '9007199254740993-9007199254740993', '9223372036854775808', MAX, `(${MAX}`, `${MAX}-*`, `5-${MAX}`, `(5-${MAX}`, `${MAX}-${MAX}`, `(${MAX}-${MAX}`, '18446744073709551616', '1-18446744073709551616', '99999999999999999999', '100000000000000000000', `${'0'.repeat(126)}7`, `${'0'.repeat(127)}7`]
// biome-ignore format: many short words
const VALUES = ['', '0', '-0', '127', '128', '-1', '4095', '4096', '-4097', '32768', '8388608', '2147483648', '9223372036854775807', '9223372036854775808', '-9223372036854775808', '-9223372036854775809', '007', '21.5', '12:30', '1'.repeat(40), '1'.repeat(41), 'x'.repeat(63), 'x'.repeat(64), 'x'.repeat(126), '\x00\xff', 'x'.repeat(5000), 'x'.repeat(40_000)]
// biome-ignore format: many short calls
const CALLS = ['XADD k 9 f v', 'XADD k NOMKSTREAM 9 f v', 'XLEN k', 'XRANGE k - +', 'XREVRANGE k + - COUNT 0', 'XDEL k 1', 'XDEL k x', 'XTRIM k MAXLEN 0', 'XSETID k 9', 'XREAD STREAMS k 0', 'XREAD BLOCK 1 STREAMS k $', 'XREADGROUP GROUP g c STREAMS k >', 'XACK k g x', 'XPENDING k g', 'XPENDING k g - + 1', 'XCLAIM k g c 0 1', 'XAUTOCLAIM k g c 0 0', 'XGROUP CREATE k g $', 'XGROUP CREATE k g $ MKSTREAM', 'XGROUP SETID k g 0', 'XGROUP DESTROY k g', 'XGROUP CREATECONSUMER k g c', 'XGROUP DELCONSUMER k g c', 'XINFO STREAM k', 'XINFO GROUPS k', 'XINFO CONSUMERS k g']
const NAMES =
  'xadd xlen xrange xrevrange xdel xtrim xsetid xread xreadgroup xack xpending xclaim xautoclaim xgroup|create xgroup|setid xgroup|destroy xgroup|createconsumer xgroup|delconsumer xinfo|stream xinfo|groups xinfo|consumers'

const filled = (count: number, value = 'v'): Step[] =>
  Array.from({ length: count }, (_, i) => ['XADD', 's', `${i + 1}-1`, 'f', value])
const all = streamState('XINFO STREAM s FULL COUNT 0')
const checked = (...steps: Step[]): Step[] => steps.flatMap((step) => [step, all])
const delivered = [
  ...filled(6),
  'XGROUP CREATE s g 0',
  'XREADGROUP GROUP g bob COUNT 3 STREAMS s >',
  'XREADGROUP GROUP g ann COUNT 2 STREAMS s >',
]
const waiting = [
  'XGROUP CREATE s g $ MKSTREAM',
  'c2> XREADGROUP GROUP g c BLOCK 0 STREAMS s >',
  'c3> XREAD BLOCK 0 STREAMS s $',
]

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'XADD reads every form of an id', run: IDS.flatMap((id) => [`XADD s ${id} f v`, `XADD s ${id} f v`, 'XRANGE s - +', 'DEL s']) },
  { name: 'ranges and reads take every form of an id', run: [...['0-1', '5-0', `5-${MAX}`, `999999999999999-${MAX}`, '1000000000000000-0', `${MAX}-${MAX}`].map((id) => `XADD s ${id} f v`), ...IDS.flatMap((id) => [`XRANGE s ${id} +`, `XREVRANGE s ${id} -`, `XREAD STREAMS s ${id}`])] },
  { name: 'generated ids ascend up to the last one', run: [masked('XADD s * f v'), ...['99999999999999-999999999999999', `99999999999999-${MAX}`, `999999999999999-${MAX}`, `${MAX}-18446744073709551614`].flatMap((id) => [`XSETID s ${id}`, 'XADD s * f v']), 'XADD s * f v', 'XADD s 1 f v', `XADD t 5-${MAX} f v`, 'XADD t 4-* f v', 'XADD t 5-* f v'] },
  { name: 'fields and values come back as they were given', run: [...VALUES.flatMap((value) => [['XADD', 's', '1-*', value, value, value, 'v'], ['XADD', 's', '1-*', value, 'w', value, value]]), 'XRANGE s - +', 'XREVRANGE s + -', 'COPY s t', 'XRANGE t - +'] },
  { name: 'options of XADD and XTRIM', run: ['MAXLEN 1', 'MAXLEN = 1', 'MAXLEN ~ 1', 'MAXLEN -1', 'MAXLEN x', 'MAXLEN ~', 'MINID 3', 'MINID -', 'MAXLEN 1 MINID 1', 'MAXLEN 1 MAXLEN 1', 'LIMIT 1', 'LIMIT 0', 'MAXLEN 1 LIMIT 0', 'MAXLEN ~ 1 LIMIT -1', 'LIMIT 5 MINID ~ 9', 'NOMKSTREAM MAXLEN 0', 'BOGUS 1'].flatMap((options) => [`XADD s ${options} 1-* f v`, `XADD s ${options} 1-* f`, `XADD s ${options}`, `XTRIM s ${options}`, 'XLEN s']) },
  { name: 'approximate trimming removes whole nodes', run: [...filled(350), 'XTRIM s MAXLEN ~ 251', 'XTRIM s MAXLEN ~ 0 LIMIT 99', 'XTRIM s MAXLEN ~ 0 LIMIT 100', 'XTRIM s MINID ~ 200', 'XTRIM s MINID ~ 201', 'XTRIM s MAXLEN 120', 'XADD s MAXLEN ~ 51 999 f v', all, 'XTRIM s MAXLEN ~ 0', 'EXISTS s', all] },
  { name: 'nodes end at the same size', config: { 'stream-node-max-bytes': '150', 'stream-node-max-entries': '0' }, run: VALUES.slice(0, -2).flatMap((value) => [...filled(15, value), 'XTRIM s MAXLEN ~ 1', 'DEL s']) },
  { name: 'approximate trimming has a limit by default', config: { 'stream-node-max-entries': '1' }, run: [...filled(105), 'XTRIM s MAXLEN ~ 0', 'XTRIM s MAXLEN ~ 0 LIMIT 0'] },
  { name: 'XDEL and XSETID', run: [...filled(5), ...checked('XDEL s 2-1 x', 'XDEL s 2-1 2-1 5-1 7', 'XSETID s 3', 'XSETID s 4-1', 'XADD s 4-2 g w', 'XSETID s 9 ENTRIESADDED 1', 'XSETID s 9 ENTRIESADDED -1', 'XSETID s 9 MAXDELETEDID 10', 'XSETID s 9 ENTRIESADDED', 'XSETID s 9 ENTRIESADDED 50 MAXDELETEDID 8', 'XDEL s 1-1 3-1 4-1 4-2', 'XSETID s 0'), 'XINFO STREAM s'] },
  { name: 'options of XREAD and XREADGROUP', run: [...delivered, ...['COUNT 1 STREAMS s 0', 'COUNT -1 STREAMS s 2', 'COUNT x STREAMS s 0', 'BLOCK -1 STREAMS s 0', 'BLOCK 0.5 STREAMS s 0', 'BLOCK 9223372036854775807 STREAMS s 0', 'COUNT 3 STREAMS s +', 'BLOCK 0 STREAMS s 0', 'BLOCK 1 STREAMS s $', 'NOACK STREAMS s >', 'BLOCK 1 STREAMS s >', 'STREAMS s {s}2 0', 'STREAMS s {s}2 s 0 0 4', 'COUNT 1 STREAMS', 'COUNT 1 COUNT 2', 'GROUP g c STREAMS s 0'].flatMap((rest) => [`XREAD ${rest}`, `XREADGROUP GROUP g bob ${rest}`]), 'XREADGROUP COUNT 1 NOACK STREAMS s >', all] },
  { name: 'XGROUP manages groups and consumers', run: [...delivered, ...checked(...['CREATE s g 0', 'CREATE s __proto__ $ ENTRIESREAD 3', 'CREATE s h -', 'CREATE s h 0 ENTRIESREAD -2', 'create s h 0 BOGUS', 'CREATE s h 0 MKSTREAM MKSTREAM MKSTREAM MKSTREAM', 'SETID s g +', 'SETID s g 1 ENTRIESREAD 1', 'SETID s g $ MKSTREAM', 'CREATECONSUMER s g ""', 'CREATECONSUMER s g bob', 'DELCONSUMER s g bob', 'DELCONSUMER s g bob', 'DESTROY s g', 'DESTROY s g'].map((rest) => `XGROUP ${rest}`)), 'XGROUP HELP', 'XINFO HELP'] },
  { name: 'pending entries are listed, read again and acknowledged', run: [...delivered, 'XDEL s 2-1', 'XREADGROUP GROUP g bob STREAMS s 0', ...['', '- + 10', '(1-1 4 2', '- + 10 ann', '- + 10 nobody', '- + -1', 'IDLE 100000 - + 10', 'IDLE 0 - + 10 bob', 'IDLE 0 -', '- +'].map((rest) => streamState(`XPENDING s g ${rest}`)), 'XACK s g 1-1 x', 'XACK s g 1-1 1-1 2-1 9', 'XGROUP SETID s g 0', 'XREADGROUP GROUP g eve STREAMS s >', all] },
  { name: 'pending entries are claimed', run: [...delivered, 'XDEL s 2-1 4-1', ...checked(...['100000 1-1', '0 1-1 2-1 6-1', '0 6-1 FORCE JUSTID', '0 3-1 IDLE 500000 RETRYCOUNT 7', '0 5-1 TIME 5 LASTID 8', 'x 1', '0 1 IDLE x', '0 1 FORCE 2'].map((rest) => `XCLAIM s g eve ${rest}`), ...['100000 - COUNT 1', '100000 (3-1 JUSTID', '0 0', '0 0 COUNT 0', '0 0 COUNT 576460752303423488', '0 0 BOGUS'].map((rest) => `XAUTOCLAIM s g joe ${rest}`))] },
  { name: 'XINFO describes streams, groups and consumers', run: [...delivered, 'XINFO STREAM s', 'XINFO GROUPS s', 'XDEL s 6-1', 'XINFO GROUPS s', streamState('XINFO CONSUMERS s g'), ...['FULL', 'FULL COUNT 1', 'FULL COUNT -1', 'FULL COUNT x', 'FULL COUNT', 'BOGUS'].map((rest) => streamState(`XINFO STREAM s ${rest}`))] },
  { name: 'stream commands on a missing key, a string, and a stream without groups', run: CALLS.flatMap((call) => ['DEL k', call, 'EXISTS k', 'SET k v', call, 'DEL k', 'XADD k 1 f v', call]) },
  { name: 'commands of keys and of other types on a stream', run: [...delivered, 'TYPE s', 'OBJECT ENCODING s', typeOnly('MEMORY USAGE s'), 'GET s', 'LPUSH s a', 'SORT s', 'ZUNION 1 s', 'HLEN s', 'COPY s a', 'RENAME a b', 'RENAME b c', 'DEL s', 'RENAME c s', 'MOVE s 1', 'SELECT 1', all, 'SET s v', 'GET s'] },
  { name: 'DEBUG DIGEST and SCAN know streams', run: [...delivered, 'SET k v', 'XDEL s 2-1', 'DEBUG DIGEST', 'SCAN 0 TYPE stream COUNT 100000'] },
  { name: 'COMMAND describes the keys of stream commands', run: [`COMMAND INFO ${NAMES}`, ...[...CALLS, 'XREAD COUNT 1 STREAMS a b 0 0', 'XREAD COUNT 1 STREAMS a', 'XREAD a b c', 'XREADGROUP GROUP streams c STREAMS a >'].map((call) => `COMMAND GETKEYSANDFLAGS ${call}`)] },
  { name: 'a new entry wakes all readers whose id is lower', run: [...filled(1), 'c2> XREAD BLOCK 0 STREAMS {s}2 s $ $', 'c3> XREAD BLOCK 0 STREAMS s 5', 'c4> XREAD BLOCK 0 STREAMS s 1-1', 'XADD s 2 f v', 'await c2', 'await c4', 'XADD s 6 f v', 'await c3'] },
  { name: 'a new entry goes to one waiting consumer of each group', run: [...waiting, 'XGROUP CREATE s h $', 'c4> XREADGROUP GROUP g d BLOCK 0 STREAMS s >', 'c5> XREADGROUP GROUP h d BLOCK 0 NOACK STREAMS s >', all, 'XADD s 1 f v', 'await c2', 'await c3', 'await c5', 'XADD s 2 f v', 'await c4', all] },
  { name: 'a woken reader gets all keys that changed', run: ['c2> XREAD BLOCK 0 COUNT 2 STREAMS {s}2 s $ $', 'MULTI', ...filled(3), 'XADD {s}2 1 f v', 'EXEC', 'await c2'] },
  ...['DEL s', 'SET s v', 'RENAME s {s}2', 'PEXPIRE s 1', 'FLUSHDB', 'FLUSHALL', 'SWAPDB 0 1', 'XGROUP DESTROY s g'].map((call) => ({ name: `${call} ends the wait of a consumer, but not of a reader`, config: { hz: '500' }, run: [...waiting, call, 'XREAD BLOCK 3 STREAMS {s}3 $', 'EXISTS s', 'await c2', 'DEL s', 'XADD s 1 f v', 'await c3'] })),
  { name: 'a woken reader has no default COUNT', run: ['c2> XREAD BLOCK 0 STREAMS s $', `EVAL "for i = 1, 1001 do redis.call('XADD', KEYS[1], i, 'f', 'v') end" 1 s`, 'await c2'] },
  { name: 'XREAD + returns the last entry, or waits for one', run: [...filled(2), 'XDEL s 2-1', 'XREAD BLOCK 0 STREAMS s +', 'XDEL s 1-1', 'XREAD STREAMS s +', 'c2> XREAD BLOCK 0 STREAMS s +', 'MULTI', 'XADD s 3 f v', 'XADD s 4 f v', 'EXEC', 'await c2'] },
  { name: 'a consumer that gets nothing is created, but is not active', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __key*', 'XGROUP CREATE s g $ MKSTREAM', 'XREADGROUP GROUP g a STREAMS s >', 'XREADGROUP GROUP g b BLOCK 1 STREAMS s >', 'XCLAIM s g c 0 1', 'XAUTOCLAIM s g d 0 0', ...filled(2), 'XREADGROUP GROUP g e COUNT 1 NOACK STREAMS s >', 'XREADGROUP GROUP g f STREAMS s >', streamState('XINFO CONSUMERS s g'), all] },
  { name: 'the lag accounts for trimmed and deleted entries', run: [...filled(8), ...checked('XGROUP CREATE s g 0 ENTRIESREAD 20', 'XREADGROUP GROUP g c COUNT 1 STREAMS s >', 'XTRIM s MAXLEN 5', 'XREADGROUP GROUP g c COUNT 1 STREAMS s >', 'XDEL s 5-1', 'XREADGROUP GROUP g c COUNT 1 STREAMS s >', 'XTRIM s MAXLEN 0')] },
  { name: 'CLIENT UNBLOCK ends stream reads', run: [...waiting, 'CLIENT UNBLOCK @c2', 'await c2', 'CLIENT UNBLOCK @c3 ERROR', 'await c3'] },
  { name: 'stream reads do not wait inside MULTI', run: ['XGROUP CREATE s g $ MKSTREAM', 'MULTI', 'XREAD BLOCK 0 STREAMS s $', 'XREADGROUP GROUP g c BLOCK 0 STREAMS s >', 'EXEC'] },
  { name: 'scripts use streams and wake readers, but cannot wait', run: [...waiting, ...['XADD s MAXLEN ~ 9 1 f v', 'XREAD STREAMS s 0', 'xread BLOCK 0 STREAMS s 0', 'XREAD BLOCK x STREAMS s $', 'XREADGROUP GROUP g c BLOCK 1 STREAMS s >', 'XREADGROUP GROUP g c STREAMS s 0', 'XGROUP CREATE s h 0', 'XINFO GROUPS s'].map((call) => `EVAL "return redis.pcall(unpack(ARGV))" 1 s ${call}`), 'await c2', 'await c3'] },
  { name: 'WATCH ignores changes of consumer groups', run: [...delivered, ...['XACK s g 1-1', 'XREADGROUP GROUP g c STREAMS s >', 'XGROUP DESTROY s g', 'XSETID s 8', 'XADD s 9 f v', 'XDEL s 9', 'XTRIM s MAXLEN 1'].flatMap((call) => ['WATCH s', call, 'MULTI', 'XLEN s', 'EXEC'])] },
  { name: 'events of streams', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __key*', ...delivered, 'XADD s MAXLEN 6 9 f v', 'XTRIM s MAXLEN 5', 'XTRIM s MAXLEN 5', 'XDEL s 9', 'XDEL s 9', 'XSETID s 10', 'XCLAIM s g eve 0 3-1', 'XAUTOCLAIM s g joe 0 0', 'XACK s g 3-1', 'XGROUP SETID s g 0', 'XGROUP CREATECONSUMER s g c', 'XGROUP DELCONSUMER s g c', 'XGROUP DELCONSUMER s g c', 'XGROUP DESTROY s g'] },
]
