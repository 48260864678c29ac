/*
 * The fuzzer's grammar: which commands it generates, how often, and which parts of their replies Redis leaves
 * unspecified. To fuzz a new command, add a rule.
 *
 * Each rule has one template (see template.ts for the syntax). Random results may be returned but must never affect
 * stored data, so SPOP always removes everything.
 */
import type { Comparison } from '../../support/comparison.ts'
import { GENERATORS } from './generators.ts'
import { compile, type Template } from './template.ts'

export interface Rule {
  readonly template: Template
  readonly weight: number
  readonly comparison: Comparison
}

const exact: Comparison = { how: 'exact' }
const unordered: Comparison = { how: 'unordered' }
const pairs: Comparison = { how: 'pairs' }
const scan: Comparison = { how: 'scan' }
const scanPairs: Comparison = { how: 'scan-pairs' }
const shape: Comparison = { how: 'shape' }
/**
 * The tolerance is how much the reply changes per second. The fuzzer scales it by the possible time skew between the
 * two servers.
 */
const SECONDS: Comparison = { how: 'near', tolerance: 1 }
export const MILLISECONDS: Comparison = { how: 'near', tolerance: 1000 }

const rule = (text: string, weight = 2, comparison: Comparison = exact): Rule => ({
  template: compile(text, GENERATORS),
  weight,
  comparison,
})

const strings: readonly Rule[] = [
  rule('SET :str :value', 6),
  rule('SET :str :value [NX|XX] [GET] [EX :ttl|PX :ttlMs|EXAT :later|PXAT :laterMs|KEEPTTL]', 5),
  rule('GET :str', 4),
  rule('SETNX :str :value', 1),
  rule('SETEX :str :ttl :value', 1),
  rule('PSETEX :str :ttlMs :value', 1),
  rule('GETSET :str :value', 1),
  rule('GETDEL :str', 1),
  rule('GETEX :str [EX :ttl|PX :ttlMs|EXAT :at|PXAT :atMs|PERSIST]'),
  rule('MSET :strPairs'),
  rule('MSETNX :strPairs'),
  rule('MGET {:key}'),
  rule('APPEND :str :value', 3),
  rule('STRLEN :str'),
  rule('SETRANGE :str :offset :value'),
  rule('(GETRANGE|SUBSTR) :str :index :index'),
  rule('(INCR|DECR) :str', 3),
  rule('(INCRBY|DECRBY) :str :int', 3),
  rule('INCRBYFLOAT :str :float'),
  rule('LCS :str :str [LEN] [IDX] [MINMATCHLEN :count] [WITHMATCHLEN]', 1),
  rule('SETBIT :str :offset :bit'),
  rule('GETBIT :str :offset'),
  rule('BITCOUNT :str [:index :index [BYTE|BIT]]'),
  rule('BITPOS :str :bit [:index [:index [BYTE|BIT]]]'),
  rule('BITOP (AND|OR|XOR) :str {:str}'),
  rule('BITOP NOT :str :str', 1),
  rule(
    'BITFIELD :str {[OVERFLOW (WRAP|SAT|FAIL)] (GET :fieldType :bitOffset|SET :fieldType :bitOffset :int|INCRBY :fieldType :bitOffset :int)}',
  ),
  rule('BITFIELD_RO :str {GET :fieldType :bitOffset}', 1),
]

const hashes: readonly Rule[] = [
  rule('HSET :hash :pairs', 6),
  rule('HSET :hash :manyPairs', 2),
  rule('HMSET :hash :pairs', 1),
  rule('HSETNX :hash :field :value'),
  rule('HGET :hash :field', 3),
  rule('HMGET :hash :members'),
  rule('HGETALL :hash', 2, pairs),
  rule('HKEYS :hash', 1, unordered),
  rule('HVALS :hash', 1, unordered),
  rule('HLEN :hash'),
  rule('HEXISTS :hash :field'),
  rule('HSTRLEN :hash :field', 1),
  rule('HDEL :hash :members', 3),
  rule('HINCRBY :hash :field :int', 3),
  rule('HINCRBYFLOAT :hash :field :float'),
  rule('HRANDFIELD :hash :all', 1, unordered),
  rule('HRANDFIELD :hash :all WITHVALUES', 1, pairs),
  rule('HRANDFIELD :hash (0|-3|x)', 1, shape),
  rule('(HSCAN :hash|SSCAN :set|ZSCAN :zset|SCAN) 0 COUNT 1000 NOVALUES', 1, scan),
  rule('HSCAN :hash 0 COUNT 1000 [MATCH :pattern]', 1, scanPairs),
]

const lists: readonly Rule[] = [
  rule('(LPUSH|RPUSH) :list :members', 6),
  rule('(LPUSHX|RPUSHX) :list :members'),
  rule('RPUSH :list :manyMembers', 1),
  rule('(LPOP|RPOP) :list [:count]', 3),
  rule('LLEN :list'),
  rule('LRANGE :list :index :index', 3),
  rule('LTRIM :list :index :index', 1),
  rule('LINDEX :list :index'),
  // Redis 7.4 truncates the index to 32 bits.
  rule('LSET :list (0|1|2|5|-1|-2|-6|100|-2147483648|x) :value'),
  rule('LREM :list :int :member'),
  rule('LINSERT :list (BEFORE|AFTER) :member :member'),
  rule('LPOS :list :member [RANK :int] [COUNT :count] [MAXLEN :count]'),
  rule('LMOVE :list :list :side :side'),
  rule('RPOPLPUSH :list :list'),
  rule('LMPOP :countedLists :side [COUNT :count]'),
  rule('SORT :list ALPHA [DESC|ASC] [LIMIT :int :int] [STORE :list]'),
  rule('SORT (:list|:set|:zset) [BY :byPattern] ALPHA LIMIT 0 0 [GET :getPattern]', 1),
  rule('SORT_RO :list [DESC]', 1),
]

const sets: readonly Rule[] = [
  rule('SADD :set :members', 6),
  rule('SADD :set :manyMembers', 2),
  rule('SADD :set :manyIntegers', 2),
  rule('SREM :set :members', 3),
  rule('SCARD :set'),
  rule('SISMEMBER :set :member'),
  rule('SMISMEMBER :set :members'),
  rule('SMEMBERS :set', 2, unordered),
  rule('SMOVE :set :set :member'),
  rule('SPOP :set :all', 1, unordered),
  rule('SPOP :set (0|-1|x)', 1),
  rule('SRANDMEMBER :set :all', 1, unordered),
  rule('SRANDMEMBER :set (0|-3|x)', 1, shape),
  rule('(SINTER|SUNION|SDIFF) :sets', 3, unordered),
  rule('(SINTERSTORE|SUNIONSTORE) :set :sets'),
  // With more sources, the encoding of the result depends on which algorithm Redis chooses.
  rule('SDIFFSTORE :set :set [:set]', 1),
  rule('SINTERCARD :countedSets [LIMIT :count]'),
  rule('SSCAN :set 0 COUNT 1000 [MATCH :pattern]', 1, scan),
]

const sortedSets: readonly Rule[] = [
  rule('ZADD :zset :scored', 6),
  rule('ZADD :zset :manyScored', 2),
  rule('ZADD :zset [NX|XX] [GT|LT] [CH] [INCR] :scored', 4),
  rule('ZADD :zset [XX|NX] INCR :score :member', 1),
  rule('ZINCRBY :zset :score :member', 3),
  rule('ZREM :zset :members'),
  rule('ZCARD :zset'),
  rule('ZSCORE :zset :member'),
  rule('ZMSCORE :zset :members'),
  rule('(ZRANK|ZREVRANK) :zset :member [WITHSCORE]'),
  rule('ZCOUNT :zset :bound :bound'),
  rule('(ZRANGE|ZREVRANGE) :zset :index :index [WITHSCORES]', 3),
  rule('(ZRANGEBYSCORE|ZREVRANGEBYSCORE) :zset :bound :bound [WITHSCORES] [LIMIT :int :int]', 3),
  rule('ZRANGE :zset (:index :index|:bound :bound BYSCORE) [REV] [LIMIT :int :int] [WITHSCORES]', 3),
  rule('ZRANGESTORE :zset :zset (:index :index|:bound :bound BYSCORE) [REV] [LIMIT :int :int]'),
  rule('ZREMRANGEBYRANK :zset :index :index', 1),
  rule('ZREMRANGEBYSCORE :zset :bound :bound', 1),
  rule('(ZPOPMIN|ZPOPMAX) :zset [:count]', 2),
  rule('ZMPOP :countedZsets (MIN|MAX) [COUNT :count]'),
  rule('(ZUNION|ZINTER) :countedZsets [WEIGHTS {:score}] [AGGREGATE (SUM|MIN|MAX)] [WITHSCORES]', 3),
  rule('(ZUNIONSTORE|ZINTERSTORE) :zset :countedZsets [WEIGHTS {:score}] [AGGREGATE (SUM|MIN|MAX)]', 3),
  rule('ZDIFF :countedZsets [WITHSCORES]'),
  rule('ZDIFFSTORE :zset :countedZsets'),
  rule('ZINTERCARD :countedZsets [LIMIT :count]'),
  rule('ZRANDMEMBER :zset :all', 1, unordered),
  rule('ZRANDMEMBER :zset :all WITHSCORES', 1, pairs),
  rule('ZRANDMEMBER :zset (0|-3|x)', 1, shape),
  rule('ZSCAN :zset 0 COUNT 1000 [MATCH :pattern]', 1, scanPairs),
]

const lexSets: readonly Rule[] = [
  rule('ZADD :lex [NX|XX] [CH] :zeroes', 4),
  rule('ZREM :lex :members', 1),
  rule('ZLEXCOUNT :lex :word :word'),
  rule('(ZRANGEBYLEX|ZREVRANGEBYLEX) :lex :word :word [LIMIT :int :int]'),
  rule('ZRANGE :lex :word :word BYLEX [REV] [LIMIT :int :int]'),
  rule('ZRANGESTORE (:zset|:lex) :lex :word :word BYLEX [REV] [LIMIT :int :int]'),
  rule('ZREMRANGEBYLEX :lex :word :word', 1),
  rule('(DEL|TYPE|TTL|PERSIST|OBJECT ENCODING) :lex', 1),
  rule('EXPIRE :lex :ttl', 0.5),
]

const hyperLogLogs: readonly Rule[] = [
  rule('PFADD :hll [:members]', 3),
  rule('PFADD :hll :manyIntegers', 2),
  rule('PFCOUNT {:hll}'),
  rule('PFMERGE {:hll}', 1),
  rule('PFDEBUG (ENCODING|DECODE) :hll', 0.5),
]

const ORDER = '[ASC|DESC] [COUNT :count [ANY]]'
const WITH = '[WITHCOORD] [WITHDIST] [WITHHASH]'
const AREA = '(FROMMEMBER :member|FROMLONLAT :position) (BYRADIUS :distance|BYBOX :distance :distance) :unit'

const geo: readonly Rule[] = [
  rule('GEOADD :geo [NX|XX] [CH] {:position :member}', 3),
  rule('GEOADD :geo {{:position :member}}', 4),
  rule('(GEOPOS|GEOHASH) :geo :members', 1),
  rule('GEODIST :geo :member :member [:unit]', 1),
  rule(`GEOSEARCH :geo ${AREA} ${ORDER} ${WITH}`),
  rule(`GEOSEARCHSTORE :geo :geo ${AREA} ${ORDER}`, 0.5),
  rule(`(GEORADIUS|GEORADIUS_RO) :geo :position :distance :unit ${ORDER} (${WITH}|STORE :geo)`, 1),
  rule(
    `(GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO) :geo :member :distance :unit ${ORDER} (${WITH}|STORE :geo)`,
    1,
  ),
]

const keys: readonly Rule[] = [
  rule('(DEL|UNLINK) {:key}', 3),
  rule('(EXISTS|TOUCH) {:key}'),
  rule('TYPE :key', 1),
  rule('(RENAME|RENAMENX) :key :key'),
  rule('COPY :key :key [DB :database] [REPLACE]'),
  rule('MOVE :key :database', 1),
  rule('SELECT :database', 1),
  rule('SWAPDB :database :database', 1),
  rule('EXPIRE :key :ttl [NX|XX|GT|LT]'),
  rule('PEXPIRE :key :ttlMs [NX|XX|GT|LT]'),
  rule('EXPIREAT :key :at [NX|XX|GT|LT]', 1),
  rule('PEXPIREAT :key :atMs [NX|XX|GT|LT]', 1),
  rule('PERSIST :key', 1),
  rule('TTL :key', 1, SECONDS),
  rule('PTTL :key', 1, MILLISECONDS),
  rule('EXPIRETIME :key', 1, SECONDS),
  rule('PEXPIRETIME :key', 1, MILLISECONDS),
  rule('OBJECT ENCODING :key'),
  rule('KEYS :pattern', 1, unordered),
  rule('SCAN 0 COUNT 1000 [MATCH :pattern] [TYPE :type]', 1, scan),
  rule('DBSIZE', 1),
  rule('RANDOMKEY', 1, { how: 'type' }),
  rule('(FLUSHDB|FLUSHALL) [SYNC|ASYNC]', 0.3),
]

const others: readonly Rule[] = [
  rule('MULTI', 1.5),
  rule('EXEC', 2.5),
  rule('DISCARD', 0.5),
  rule('WATCH {:key}', 0.5),
  rule('UNWATCH', 0.5),
  rule('PING [:value]', 0.3),
  rule('ECHO :value', 0.3),
  rule('(BLPOP|BRPOP) {:list} 0.001', 0.2),
  rule('(BZPOPMIN|BZPOPMAX) {:zset} 0.001', 0.2),
  rule('BLMOVE :list :list :side :side 0.001', 0.2),
  rule('BRPOPLPUSH :list :list 0.001', 0.1),
  rule('BLMPOP 0.001 :countedLists :side [COUNT :count]', 0.2),
  rule('BZMPOP 0.001 :countedZsets (MIN|MAX) [COUNT :count]', 0.2),
  rule('NOSUCHCOMMAND {:value}', 0.3),
]

export const GRAMMAR: readonly Rule[] = [
  ...strings,
  ...hashes,
  ...lists,
  ...sets,
  ...sortedSets,
  ...lexSets,
  ...hyperLogLogs,
  ...geo,
  ...keys,
  ...others,
]

/** Basic commands shared by the grammars for the newer servers. All three servers agree on these. */
const common: readonly Rule[] = [
  rule('SET :str :value [EX :ttl]', 6),
  rule('DEL {:key}', 1),
  rule('(RENAME|COPY) :key :key', 1),
  rule('EXPIRE :key :ttl', 1),
]

const FIELD_TIME = 'EX :ttl|PX :ttlMs|EXAT :at|PXAT :atMs'

export const VALKEY_GRAMMAR: readonly Rule[] = [
  ...common,
  rule('HSET :hash (:pairs|:manyPairs)', 8),
  rule('HSETNX :hash :field :value', 1),
  rule('HDEL :hash :members', 1),
  rule('HINCRBY :hash :field (1|-5)'),
  rule('HSCAN :hash 0 COUNT 1000 NOVALUES', 1, scan),
  rule('(HEXPIRE :hash :ttl|HPEXPIRE :hash :ttlMs) [NX|XX] FIELDS :countedFields', 4),
  // With two equal relative times, GT and LT would depend on the clock.
  rule('(HEXPIREAT :hash :at|HPEXPIREAT :hash :atMs) [NX|XX|GT|LT] FIELDS :countedFields', 4),
  rule('(HTTL|HEXPIRETIME) :hash FIELDS :countedFields', 2, SECONDS),
  rule('(HPTTL|HPEXPIRETIME) :hash FIELDS :countedFields', 2, MILLISECONDS),
  rule('(HPERSIST|HGETDEL) :hash FIELDS :countedFields', 3),
  rule(`HGETEX :hash [${FIELD_TIME}|PERSIST] FIELDS :countedFields`, 4),
  rule(`HSETEX :hash [NX|XX] [FNX|FXX] [${FIELD_TIME}|KEEPTTL] FIELDS :countedPairs`, 5),
  rule('SET :str :value IFEQ :value [GET] [KEEPTTL|EX :ttl]', 3),
  rule('MSETEX :countedStrPairs [NX|XX] [EX :ttl|PX :ttlMs|EXAT :later|PXAT :laterMs|KEEPTTL]', 5),
  rule('DELIFEQ :str :value', 3),
  rule('ZADD :zset {(1|2.5|-inf) :member}'),
  rule('(ZRANK|ZREVRANK) :zset :member [WITHSCORE]'),
]

const COUNTER_EXPIRY = '[(EX :ttl|PX :ttlMs|EXAT :at|PXAT :atMs) [ENX]|PERSIST]'

export const REDIS_8_GRAMMAR: readonly Rule[] = [
  ...common,
  rule('SET :str :value (IFEQ|IFNE) :value [GET] [KEEPTTL|EX :ttl]', 4),
  rule('DELEX :str [(IFEQ|IFNE) :value]', 3),
  rule(`INCREX :str [BYINT :int] [LBOUND :int] [UBOUND :int] [SATURATE] ${COUNTER_EXPIRY}`, 6),
  rule(`INCREX :str BYFLOAT :float [LBOUND :float] [UBOUND :float] [SATURATE] ${COUNTER_EXPIRY}`, 4),
  rule('BITOP (DIFF|DIFF1|ANDOR|ONE) :str {:str}', 4),
  rule('XADD x1 1-* f :value', 8),
  rule('XGROUP CREATE x1 (g|h) 0 MKSTREAM', 3),
  rule('XREADGROUP GROUP (g|h) c COUNT (1|3) STREAMS x1 >', 5),
  rule('(XDELEX x1|XACKDEL x1 (g|h)) [KEEPREF|DELREF|ACKED] IDS :countedIds', 6),
  rule('(XPENDING x1 (g|h)|XRANGE x1 - +)', 4),
]
