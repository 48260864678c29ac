/*
 * Conformance cases for hash field expiration, compared with Valkey 9. Cases that advance the clock are in
 * test/unit/redis/commands/field-expiry.test.ts.
 */
import { type Case, manyPairs, near, pairs } from '../script.ts'
import { aboutCommands } from './commands.ts'

const HASH = 'HSET h a 1 b 2 c 3'
const AT = 33177117420
const TIMES = 'HPEXPIRETIME h FIELDS 4 a b c none'
const SETTERS = ['HEXPIRE', 'HPEXPIRE', 'HEXPIREAT', 'HPEXPIREAT']
const READERS = ['HTTL', 'HPTTL', 'HEXPIRETIME', 'HPEXPIRETIME', 'HPERSIST', 'HGETEX', 'HGETDEL']

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'fields get, show and lose an expiry', run: [HASH, 'HEXPIRE h 1000 FIELDS 2 a none', near('HTTL h FIELDS 3 a b none', 5), 'HPEXPIRE h 500000 FIELDS 1 b', near('HPTTL h FIELDS 2 a b', 5000), `HEXPIREAT h ${AT} FIELDS 1 a`, `HPEXPIREAT h ${AT}999 FIELDS 1 b`, TIMES, 'HEXPIRETIME h FIELDS 3 a b c', 'OBJECT ENCODING h', 'TTL h', 'HPERSIST h FIELDS 4 a a c none', TIMES, pairs('HGETALL h')] },
  { name: 'a key that does not exist has no fields', run: [...SETTERS.map((name) => `${name} h 100 FIELDS 2 a b`), ...READERS.map((name) => `${name} h FIELDS 2 a b`), 'EXISTS h'] },
  { name: 'NX, XX, GT and LT', run: ['NX', 'XX', 'GT', 'LT', 'XX GT', 'XX LT', 'NX XX', 'GT LT', 'NX GT', 'BOGUS'].flatMap((option) => [HASH, `HEXPIREAT h ${AT} FIELDS 1 a`, `HEXPIREAT h ${AT + 20} FIELDS 1 b`, `HEXPIREAT h ${AT + 10} ${option} FIELDS 3 a b c`, TIMES]) },
  { name: 'a time in the past removes the field, and the last field the key', run: [HASH, 'HEXPIRE h 0 FIELDS 2 a a', 'HPEXPIREAT h 1 XX FIELDS 1 b', 'HLEN h', 'HGETEX h PXAT 1 FIELDS 1 b', 'HSETEX h PXAT 1 FIELDS 1 c 9', 'EXISTS h', 'HSETEX h EX 0 FIELDS 1 c 9', 'EXISTS h'] },
  { name: 'HSET and HDEL end an expiry, and HINCRBY keeps it', run: [HASH, `HEXPIREAT h ${AT} FIELDS 3 a b c`, 'HINCRBY h a 1', 'HINCRBYFLOAT h b 0.5', 'HSETNX h c 5', TIMES, 'HSET h a 1', 'HDEL h b', 'HSET h b 2', 'HMSET h c 3', TIMES] },
  { name: 'the expiry goes with the key', run: [['HSET', '{t}h', ...manyPairs('f', 0, 600)], `HEXPIREAT {t}h ${AT} FIELDS 2 f1 f600`, 'COPY {t}h {t}i', 'RENAME {t}h {t}j', 'HPERSIST {t}j FIELDS 1 f1', 'HEXPIRETIME {t}i FIELDS 3 f0 f1 f600', 'MOVE {t}j 1', 'SELECT 1', 'HEXPIRETIME {t}j FIELDS 3 f0 f1 f600'] },
  { name: 'HGETEX reads fields and changes their expiry', run: [HASH, 'HGETEX h FIELDS 2 a none', `HGETEX h EXAT ${AT} FIELDS 2 a none`, `HGETEX h PXAT ${AT}500 FIELDS 1 b`, TIMES, 'HGETEX h PERSIST FIELDS 2 a c', TIMES, 'HGETEX h EX 100 FIELDS 1 a', 'HGETEX h PX 200000 FIELDS 1 b', near('HTTL h FIELDS 2 a b', 5), ...['EX 1 PX 1', 'EX 1 PERSIST', 'KEEPTTL', 'NX', 'EX -1', 'EX x', 'EX'].map((options) => `HGETEX h ${options} FIELDS 1 a`)] },
  { name: 'HSETEX sets fields with an expiry', run: [`HSETEX h EXAT ${AT} FIELDS 2 a 1 b 2`, 'HSETEX h KEEPTTL FIELDS 2 a 3 c 4', 'HSETEX h FIELDS 1 b 5', TIMES, ...['FNX', 'FXX', 'NX', 'XX', 'FNX FXX', 'NX XX', 'EX 1 KEEPTTL', 'PERSIST', 'EX -1'].flatMap((options) => [`HSETEX h ${options} FIELDS 2 a 6 d 7`, `HSETEX other ${options} FIELDS 1 a 6`, 'DEL other']), 'HSETEX h FXX FIELDS 1 a 8', 'HSETEX h FNX FIELDS 1 e 9', 'HSETEX h FIELDS 2 a 1 b', pairs('HGETALL h'), TIMES] },
  { name: 'HGETDEL returns what it removes', run: [HASH, 'HGETDEL h FIELDS 3 a a none', 'HGETDEL h FIELDS 2 b c', 'EXISTS h'] },
  { name: 'the count of fields and the time are checked', run: [HASH, ...['FIELDS 0 a', 'FIELDS 2 a', 'FIELDS 1 a b', 'FIELDS x a', 'FIELDS -1 a'].flatMap((args) => [`HEXPIRE h 100 ${args}`, ...READERS.map((name) => `${name} h ${args}`)]), ...SETTERS.flatMap((name) => ['-1', 'x', '1.5'].map((time) => `${name} h ${time} FIELDS 1 a`)), 'HEXPIRE h 9223372036854775807 FIELDS 1 a', TIMES] },
  { name: 'other types are refused', run: ['SET h v', ...SETTERS.map((name) => `${name} h 100 FIELDS 1 a`), ...READERS.map((name) => `${name} h FIELDS 1 a`), 'HSETEX h FIELDS 1 a 1'] },
  { name: 'the commands cause events', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __key*', HASH, 'HEXPIRE h 100 FIELDS 1 a', 'HEXPIRE h 100 FIELDS 1 none', 'HPERSIST h FIELDS 1 a', 'HGETEX h EX 100 FIELDS 1 a', 'HGETEX h PERSIST FIELDS 1 a', 'HSETEX h EX 100 FIELDS 1 d 4', 'HSETEX h FIELDS 1 d 4', 'HGETDEL h FIELDS 1 d', 'HEXPIRE h 0 FIELDS 3 a b c'] },
  { name: 'a new expiry fails a transaction that watches the key', run: [HASH, 'WATCH h', 'c2> HEXPIRE h 100 FIELDS 1 a', 'await c2', 'MULTI', 'HGET h a', 'EXEC', `EVAL "return redis.call('HPERSIST', KEYS[1], 'FIELDS', 2, 'a', 'b')" 1 h`] },
  aboutCommands('hexpire -6, hpexpire -6, hexpireat -6, hpexpireat -6, httl -5, hpttl -5, hexpiretime -5, hpexpiretime -5, hpersist -5, hgetex -5, hgetdel -5, hsetex -6'),
]
