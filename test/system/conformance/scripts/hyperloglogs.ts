/* HyperLogLogs. GET compares their bytes, so each server can read what the other has written. */
import { type Case, many } from '../script.ts'

const EMPTY = 'HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80'
const USES = ['PFCOUNT k', 'PFCOUNT k other', 'PFADD k a b c', 'PFMERGE d k', 'PFMERGE k other', 'EXISTS d']

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'PFADD says whether a register has changed', run: ['PFADD k', 'GET k', 'PFADD k', 'PFADD k a b c', 'PFADD k a b c', 'PFADD k ""', 'GET k', 'PFCOUNT k', 'GET k', 'TYPE k', 'OBJECT ENCODING k', 'PFCOUNT none', 'PFCOUNT none other'] },
  { name: 'elements of every length have the same hash', run: [['PFADD', 'k', ...Array.from({ length: 40 }, (_, length) => '\xff\x80a'.repeat(14).slice(0, length))], 'GET k', 'PFDEBUG DECODE k', 'PFCOUNT k'] },
  { name: 'a sparse HyperLogLog becomes dense at the same element', run: [...[0, 1, 2, 3, 4].flatMap((i) => [['PFADD', 'k', ...many('e', i * 500, i * 500 + 499)], 'PFDEBUG ENCODING k', 'GET k', 'PFCOUNT k']), 'PFDEBUG DECODE k', 'PFDEBUG GETREG k'] },
  { name: 'hll-sparse-max-bytes sets where it becomes dense', config: { 'hll-sparse-max-bytes': '30' }, run: many('e', 0, 9).flatMap((one) => [`PFADD k ${one}`, 'STRLEN k']) },
  { name: 'large counts have the same estimate', run: [0, 1, 2, 3].flatMap((i) => [['PFADD', 'k', ...many('e', i * 20_000, i * 20_000 + 19_999)], 'PFCOUNT k']) },
  { name: 'PFCOUNT and PFMERGE take the union', run: [['PFADD', 'a', ...many('e', 0, 99)], ['PFADD', 'b', ...many('e', 50, 4000)], 'PFADD c x y', 'PFCOUNT a b c none', 'PFMERGE d a c', 'GET d', 'PFMERGE d b', 'GET d', 'PFCOUNT d', 'PFMERGE e', 'GET e', 'PFMERGE f none', 'PFCOUNT f', 'PFMERGE a a a', 'GET a'] },
  { name: 'a HyperLogLog keeps its expiry, and can be copied as a string', run: ['PFADD k a', 'EXPIREAT k 33177117420', 'PFADD k b', 'PFMERGE k other', 'EXPIRETIME k', `SET s "${EMPTY}\\x7f\\xff"`, 'PFCOUNT s', 'PFADD s a', 'GET s'] },
  { name: 'other values are no HyperLogLogs', run: ['SET k text', ...USES, 'SET k 12', ...USES, 'SET k "HYLL\\x02\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80"', ...USES, 'SET k "HYLL\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80dense"', ...USES, 'DEL k', 'RPUSH k a', ...USES] },
  { name: 'runs that are too short or too long are corrupt', run: ['', '\\x7f\\xfe', '\\x7f\\xff\\x00', '\\x7f\\xff\\xff', '\\x7f\\xff\\x7f\\xff'].flatMap((runs) => [`SET k "${EMPTY}${runs}"`, 'PFCOUNT k', 'PFCOUNT k other', 'PFMERGE d k', 'EXISTS d']) },
  { name: 'PFDEBUG and PFSELFTEST', run: ['PFDEBUG ENCODING none', 'PFADD k a b', 'PFDEBUG BOGUS k', ['PFDEBUG', 'BO\0GUS', 'k'], 'PFDEBUG TODENSE k', 'PFDEBUG TODENSE k', 'GET k', 'PFCOUNT k'] },
  { name: 'on one node, PFSELFTEST passes', protocol: 2, run: ['PFSELFTEST'] },
  { name: 'HyperLogLogs cause events, and work in transactions and scripts', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __key*', 'PFADD {t}k a', 'PFADD {t}k a', 'MULTI', 'PFMERGE {t}d {t}k', 'PFCOUNT {t}d', 'EXEC', `EVAL_RO "return redis.call('PFCOUNT', KEYS[1])" 1 {t}k`] },
  { name: 'PFDEBUG DECODE reads no byte behind a run that is cut off', run: [`SET k ${'x'.repeat(30)}`, 'DEL k', 'PFADD k', 'APPEND k y', 'PFDEBUG DECODE k'] },
]
