/*
 * Conformance cases for features added after Redis 7.0, compared with Valkey 9.
 */
import { type Case, errorCode, manyPairs, near, scan } from '../script.ts'
import { aboutCommands } from './commands.ts'

// biome-ignore format: a case a line
export const cases: readonly Case[] = [
  { name: 'SET IFEQ compares the old value', run: ['SET k new IFEQ old', 'EXISTS k', 'SET k old', 'SET k new IFEQ other', 'SET k new IFEQ other GET', 'SET k 12 IFEQ old GET EXAT 33177117420', 'SET k 13 IFEQ 12 KEEPTTL', 'EXPIRETIME k', 'SET k "" IFEQ 13', 'SET k v IFEQ ""', 'TTL k', 'SET k v IFEQ', 'SET k v IFEQ v NX', 'SET k v XX IFEQ v', 'RPUSH l a', 'SET l v IFEQ a', 'GET k'] },
  { name: 'DELIFEQ removes a key with this value', config: { 'notify-keyspace-events': 'AKE' }, run: ['c2> PSUBSCRIBE __key*', 'DELIFEQ k v', 'SET k 12', 'DELIFEQ k 012', 'DELIFEQ k 12', 'EXISTS k', 'RPUSH l a', 'DELIFEQ l a'] },
  { name: 'ZRANK and ZREVRANK add the score', run: ['ZADD z 1.5 a 2 b inf c', ...['ZRANK', 'ZREVRANK'].flatMap((name) => ['z a WITHSCORE', 'z c withscore', 'z none WITHSCORE', 'none a WITHSCORE', 'z none', 'z a BOGUS', 'z a WITHSCORE x'].map((args) => `${name} ${args}`)), 'COMMAND GETKEYS ZRANK z a WITHSCORE'] },
  { name: 'HSCAN NOVALUES returns the fields alone', run: ['HSET h a 1 b 2', 'HSCAN h 0 NOVALUES', 'HSCAN h 0 NOVALUES MATCH a*', 'HSCAN none 0 NOVALUES', ['HSET', 'h', ...manyPairs('f', 0, 600)], scan('HSCAN h 0 COUNT 10000 NOVALUES'), 'SADD s a', errorCode('SSCAN s 0 NOVALUES'), errorCode('SCAN 0 NOVALUES')] },
  { name: 'MSETEX sets all keys or none, with one expiry', run: ['MSETEX 2 a 1 b 2 EX 1000', near('TTL b', 5), 'MSETEX 2 a 3 c 4 NX', 'MSETEX 2 a 3 c 4 XX', 'MSETEX 2 a 3 b 4 XX PXAT 33177117420000', 'MSETEX 2 a 5 c 6 KEEPTTL', 'PEXPIRETIME a', 'TTL c', 'MSETEX 2 b 7 b 8', 'TTL b', 'MSETEX 1 d 9 NX', 'MGET a b c d', 'COMMAND GETKEYS MSETEX 2 a 1 b 2 EX 1'] },
  { name: 'MSETEX checks its arguments', run: [...['0 a 1', '-1 a 1', 'x a 1', '2 a 1', '2 a 1 b', '1 a 1 b', '1 a 1 NX XX', '1 a 1 GET', '1 a 1 IFEQ 1', '1 a 1 EX', '1 a 1 EX 0', '1 a 1 EX x', '1 a 1 EX 1 PX 1', '1 a 1 EX 1 KEEPTTL'].map((args) => `MSETEX ${args}`), 'DBSIZE'] },
  { name: 'WAITAOF without a disk', run: ['WAITAOF 1 0 0', 'WAITAOF 0 0 0', 'WAITAOF 2 0 0', 'WAITAOF x 0 0', 'WAITAOF 0 -1 0', 'WAITAOF 0 0 -1', 'WAITAOF 0 0 x', 'WAITAOF 0 0'] },
  aboutCommands('delifeq 3, msetex -4, zrank -3, zrevrank -3'),
]
