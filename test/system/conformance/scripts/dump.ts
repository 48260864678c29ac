/*
 * Conformance cases for DUMP, RESTORE and MIGRATE. Payload bytes differ between servers, so RESTORE is given Redis 7.0
 * payloads. test/system/transfer/ tests real transfers.
 */
import { type Case, near, typeOnly } from '../script.ts'

const STRING = Buffer.from('0001760a009108ceb219388ace', 'hex')
const LIST = Buffer.from('1201020c0c00000002008161020101ff0a0094962b23ac17aa85', 'hex')
const restore = (key: string, time: string, payload: Buffer, options = ''): (string | Buffer)[] => [
  'RESTORE',
  key,
  time,
  payload,
  ...options.split(' ').filter(Boolean),
]

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'DUMP answers a string or nil', run: ['DUMP none', 'RPUSH l a', typeOnly('DUMP l')] },
  { name: 'RESTORE creates and replaces a key', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __key*', restore('k', '0', STRING), 'GET k', 'TTL k', restore('k', '0', LIST), restore('k', '100000', LIST, 'REPLACE'), 'LRANGE k 0 -1', near('PTTL k', 5000), restore('k', '33177117420000', STRING, 'replace absttl'), 'PEXPIRETIME k', restore('k', '1', STRING, 'REPLACE ABSTTL'), 'EXISTS k', restore('k', '1', STRING, 'ABSTTL'), ['RESTORE-ASKING', 'k', '0', STRING], 'GET k'] },
  { name: 'RESTORE checks its arguments in order, and then keeps the old value', run: ['SET k old', restore('k', 'x', STRING), ...['x', '-1'].map((time) => restore('k', time, STRING, 'REPLACE')), ...['BOGUS', 'IDLETIME', 'IDLETIME x', 'IDLETIME -1', 'FREQ x', 'FREQ 256', 'FREQ 1 IDLETIME 1', 'IDLETIME 1 FREQ 1'].map((options) => restore('k', '0', STRING, options)), 'RESTORE k 0 short REPLACE', restore('k', '0', Buffer.concat([Buffer.of(1), STRING.subarray(1)]), 'REPLACE'), 'GET k'] },
  { name: 'RESTORE sets the idle time', run: [restore('k', '0', STRING, 'IDLETIME 1000'), near('OBJECT IDLETIME k', 5)] },
  { name: 'RESTORE sets the frequency', config: { 'maxmemory-policy': 'allkeys-lfu', 'lfu-decay-time': '0' }, run: [restore('k', '0', STRING, 'FREQ 100'), 'OBJECT FREQ k'] },
  { name: 'RESTORE wakes a blocked client, and runs in a transaction', run: ['c2> BLPOP k 0', 'MULTI', restore('k', '0', LIST), 'EXEC', 'await c2', 'LRANGE k 0 -1'] },
  { name: 'MIGRATE checks its arguments, and keeps a key that it cannot send', run: ['SET k v', ...['none 0 100', 'k x 100', 'k 0 x', 'k 0 100 BOGUS', 'k 0 100 AUTH', 'k 0 100 AUTH2 a', 'k 0 100 KEYS a', '"" 0 100 KEYS', '"" 0 100 KEYS none', 'k 0 100', '"" 0 100 COPY AUTH KEYS KEYS k'].flatMap((args) => [`MIGRATE 127.0.0.1 1 ${args}`]), 'COMMAND GETKEYS MIGRATE h 1 "" 0 1 AUTH KEYS KEYS a b', 'COMMAND GETKEYS MIGRATE h 1 k 0 1', 'GET k'] },
  { name: 'REPLCONF prepares a snapshot', run: ['REPLCONF', 'REPLCONF capa', 'REPLCONF capa eof', 'REPLCONF rdb-only 1', 'REPLICAOF no one'] },
]
