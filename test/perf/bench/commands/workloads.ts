/**
 * The workloads of `npm run bench -- --commands`, as request templates (inputs.ts). The command table determines which
 * commands need one.
 */
import { ADMIN, MAY_WRITE, PUBSUB, READONLY } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { families } from '../../../../src/redis/commands/families.ts'

export interface Workload {
  readonly template: string
  readonly mode: 'pipelined' | 'sequential' | 'new connection'
  readonly commands: readonly CommandSpec[]
}

const PIPELINED = [
  // Strings and bitmaps
  'SET target @value',
  'GET string',
  'GETSET string @value',
  'GETDEL string#',
  'GETEX string EX 1000',
  'SETNX new# @value',
  'SETEX target 1000 @value',
  'PSETEX target 1000000 @value',
  'MGET @keys',
  'MSET @pairs',
  'MSETNX @new-pairs',
  'MSETEX @count @pairs EX 1000',
  'DELIFEQ string# @value',
  'DELEX string# IFEQ @value',
  'INCR counter',
  'DECR counter',
  'INCRBY counter 5',
  'DECRBY counter 5',
  'INCRBYFLOAT counter 1.1',
  'INCREX counter UBOUND 1000000000000 EX 1000 ENX',
  'APPEND string suffix',
  'STRLEN string',
  'GETRANGE string 1 -2',
  'SUBSTR string 1 -2',
  'SETRANGE string 1 @value',
  'LCS text text2',
  'SETBIT zeros 7 1 ; SETBIT zeros 7 0',
  'GETBIT string 7',
  'BITCOUNT string',
  'BITPOS zeros 1',
  'BITOP XOR target string string2',
  'BITFIELD string INCRBY u16 3 1 GET i32 64',
  'BITFIELD_RO string GET u16 3',
  // Keys
  'DEL hash#',
  'DEL job#',
  'UNLINK hash#',
  'EXISTS @keys',
  'TOUCH @keys',
  'TYPE hash',
  'EXPIRE string 1000',
  'PEXPIRE string 1000000',
  'EXPIREAT string 4000000000',
  'PEXPIREAT string 4000000000000',
  'PERSIST volatile#',
  'TTL volatile',
  'PTTL volatile',
  'EXPIRETIME volatile',
  'PEXPIRETIME volatile',
  'RENAME hash# new#',
  'RENAMENX hash# new#',
  'COPY hash new#',
  'MOVE hash 1 ; SELECT 1 ; MOVE hash 0 ; SELECT 0',
  'DUMP hash',
  'RESTORE new# 0 @dump',
  'SCAN 0 COUNT 100 @database',
  'KEYS key:*9 @database',
  'RANDOMKEY @database',
  'DBSIZE @database',
  'SORT set ALPHA STORE target',
  'SORT_RO list ALPHA',
  'OBJECT ENCODING hash',
  'OBJECT REFCOUNT hash',
  'OBJECT IDLETIME hash',
  'MEMORY USAGE hash',
  // Hashes
  'HSET hash @fields',
  'HMSET hash @fields',
  'HMSET new# @job',
  'HSETNX hash# field value',
  'HDEL hash# @members',
  'HGET hash @member',
  'HMGET hash @members',
  'HGETALL hash',
  'HLEN hash',
  'HSTRLEN hash @member',
  'HEXISTS hash @member',
  'HKEYS hash',
  'HVALS hash',
  'HSCAN hash 0 COUNT 100',
  'HINCRBY hash @member 1',
  'HINCRBYFLOAT hash @member 1.1',
  'HRANDFIELD hash @count WITHVALUES',
  'HEXPIRE hash 1000 FIELDS @count @members',
  'HPEXPIRE hash 1000000 FIELDS @count @members',
  'HEXPIREAT hash 4000000000 FIELDS @count @members',
  'HPEXPIREAT hash 4000000000000 FIELDS @count @members',
  'HTTL volatile-hash FIELDS @count @members',
  'HPTTL volatile-hash FIELDS @count @members',
  'HEXPIRETIME volatile-hash FIELDS @count @members',
  'HPEXPIRETIME volatile-hash FIELDS @count @members',
  'HPERSIST volatile-hash# FIELDS @count @members',
  'HGETDEL hash# FIELDS @count @members',
  'HGETEX hash EX 1000 FIELDS @count @members',
  'HSETEX hash EX 1000 FIELDS @count @fields',
  // Lists
  'LPUSH list# @members',
  'RPUSH list# @members',
  'LPUSHX list# @members',
  'RPUSHX list# @members',
  'LPOP list# @count',
  'RPOP list# @count',
  'LLEN list',
  'LINDEX list @middle',
  'LRANGE list 0 -1',
  'LTRIM list# 0 @middle',
  'LSET list @middle value',
  'LINSERT list# BEFORE @member value',
  'LREM list# 0 @member',
  'LPOS list @member',
  'LMOVE list list LEFT RIGHT',
  'LMOVE list list2 LEFT RIGHT ; LMOVE list2 list LEFT RIGHT',
  'RPOPLPUSH list list',
  'LMPOP 1 list# LEFT COUNT @count',
  'BLPOP list# 1',
  'BRPOP list# 1',
  'BLMOVE list list LEFT RIGHT 1',
  'BRPOPLPUSH list list 1',
  'BLMPOP 1 1 list# LEFT COUNT @count',
  // Sets
  'SADD set2# @members',
  'SREM set# @members',
  'SMOVE set target @member ; SMOVE target set @member',
  'SMEMBERS set',
  'SISMEMBER set @member',
  'SMISMEMBER set @members',
  'SCARD set',
  'SSCAN set 0 COUNT 100',
  'SINTER set set2',
  'SINTERCARD 2 set set2',
  'SINTERSTORE target set set2',
  'SUNION set set2',
  'SUNIONSTORE target set set2',
  'SDIFF set set2',
  'SDIFFSTORE target set set2',
  'SPOP set# @count',
  'SRANDMEMBER set @count',
  // Sorted sets
  'ZADD zset2# @scored',
  'ZINCRBY zset 1.1 @member',
  'ZREM zset# @members',
  'ZCARD zset',
  'ZSCORE zset @member',
  'ZMSCORE zset @members',
  'ZRANK zset @member',
  'ZREVRANK zset @member',
  'ZSCAN zset 0 COUNT 100',
  'ZRANGE zset 0 -1 WITHSCORES',
  'ZRANGESTORE target zset 0 -1',
  'ZREVRANGE zset 0 -1',
  'ZRANGEBYSCORE zset 0 100',
  'ZREVRANGEBYSCORE zset 100 0',
  'ZRANGEBYLEX lexical [member:2 +',
  'ZREVRANGEBYLEX lexical + [member:2',
  'ZCOUNT zset 0 100',
  'ZLEXCOUNT lexical [member:2 +',
  'ZREMRANGEBYRANK zset# 0 @middle',
  'ZREMRANGEBYSCORE zset# 0 @count',
  'ZREMRANGEBYLEX lexical# [member:5 +',
  'ZPOPMIN zset# @count',
  'ZPOPMAX zset# @count',
  'BZPOPMIN zset# 1',
  'BZPOPMAX zset# 1',
  'ZMPOP 1 zset# MIN COUNT @count',
  'BZMPOP 1 1 zset# MIN COUNT @count',
  'ZRANDMEMBER zset @count',
  'ZUNION 2 zset zset2',
  'ZINTER 2 zset zset2',
  'ZDIFF 2 zset zset2',
  'ZUNIONSTORE target 2 zset zset2',
  'ZINTERSTORE target 2 zset zset2',
  'ZDIFFSTORE target 2 zset zset2',
  'ZINTERCARD 2 zset zset2',
  // Streams
  'XADD stream MAXLEN ~ 1000 * @fields',
  'XTRIM stream# MAXLEN @middle',
  'XLEN stream',
  'XRANGE stream - +',
  'XREVRANGE stream + -',
  'XDEL stream# @ids',
  'XDELEX stream# IDS @count @ids',
  'XACKDEL pending# group IDS @count @ids',
  'XSETID stream 5000-0',
  'XREAD COUNT @count STREAMS stream 0',
  'XREADGROUP GROUP group consumer COUNT @count STREAMS stream# >',
  'XGROUP CREATE stream# other 0',
  'XGROUP SETID stream group $',
  'XGROUP DESTROY pending# group',
  'XGROUP CREATECONSUMER stream# group other',
  'XGROUP DELCONSUMER pending# group consumer',
  'XACK pending# group @ids',
  'XPENDING pending group - + @count',
  'XCLAIM pending group other 0 @ids',
  'XAUTOCLAIM pending group other 0 0 COUNT @count',
  'XINFO STREAM pending',
  'XINFO GROUPS pending',
  'XINFO CONSUMERS pending group',
  // HyperLogLogs and geospatial indexes
  'PFADD hll# @members',
  'PFCOUNT hll hll2',
  'PFMERGE target hll hll2',
  'GEOADD new# @places',
  'GEOPOS geo @members',
  'GEOHASH geo @members',
  'GEODIST geo member:0 @member',
  'GEOSEARCH geo FROMLONLAT 0 0 BYRADIUS 20 km ASC WITHDIST',
  'GEOSEARCHSTORE target geo FROMLONLAT 0 0 BYBOX 40 40 km',
  'GEORADIUS geo 0 0 20 km STORE target',
  'GEORADIUS_RO geo 0 0 20 km WITHCOORD',
  'GEORADIUSBYMEMBER geo @member 20 km STORE target',
  'GEORADIUSBYMEMBER_RO geo @member 20 km',
  // JSON
  'JSON.SET json $ @document',
  'JSON.MSET json $ @document',
  'JSON.MERGE json $ @document',
  'JSON.GET json $',
  'JSON.MGET json json $.number',
  'JSON.DEL json# $.array',
  'JSON.FORGET json# $.array',
  'JSON.TYPE json $.array',
  'JSON.RESP json',
  'JSON.DEBUG MEMORY json',
  'JSON.ARRAPPEND json# $.array 1',
  'JSON.ARRINSERT json# $.array @middle 1',
  'JSON.ARRINDEX json $.array @middle',
  'JSON.ARRLEN json $.array',
  'JSON.ARRPOP json# $.array',
  'JSON.ARRTRIM json# $.array 0 @middle',
  'JSON.OBJKEYS json $.object',
  'JSON.OBJLEN json $.object',
  'JSON.STRAPPEND json# $.text "suffix"',
  'JSON.STRLEN json $.text',
  'JSON.NUMINCRBY json $.number 1',
  'JSON.NUMMULTBY json $.number -1',
  'JSON.NUMPOWBY json# $.array[3] 2',
  'JSON.TOGGLE json $.flag',
  'JSON.CLEAR json# $.array',
  // Transactions and scripts
  'MULTI ; INCR counter ; MSET @pairs ; EXEC',
  'WATCH @keys ; UNWATCH',
  'EVAL @script @count @keys',
  'EVAL_RO @script @count @keys',
  'EVALSHA @sha @count @keys',
  'EVALSHA_RO @sha @count @keys',
  'FCALL @function @count @keys',
  'FCALL_RO @function @count @keys',
  'MSET @pairs ; EVAL @delete-script 0',
  // Publishing to one subscriber
  'PUBLISH channel @document',
  'SPUBLISH channel @document',
]

/** Applications wait for each of these calls, so latency is what matters. */
const SEQUENTIAL = [
  'GET string',
  'SET target @value',
  'RENAME list target ; RENAME target list',
  'SETEX target 1000 value ; FLUSHDB',
  'MSET @pairs ; FLUSHDB',
  'MSET @pairs ; FLUSHALL',
  'SWAPDB 0 1 @database',
  'SUBSCRIBE @members ; UNSUBSCRIBE @members',
  'PSUBSCRIBE @members ; PUNSUBSCRIBE @members',
  'SSUBSCRIBE @members ; SUNSUBSCRIBE @members',
  'PUBSUB CHANNELS',
  'PUBSUB NUMPAT',
  'PUBSUB NUMSUB @members',
  'PUBSUB SHARDCHANNELS',
  'PUBSUB SHARDNUMSUB @members',
  'PING',
  'TIME',
  'ROLE',
  'INFO @database',
  'INFO server',
  'CLIENT INFO',
  'CLIENT LIST',
  'COMMAND',
  'COMMAND DOCS',
  'CONFIG GET maxmemory',
  'CONFIG GET *',
  'SLOWLOG LEN',
  'MEMORY STATS',
  'ACL WHOAMI',
]

const ON_NEW_CONNECTION = ['GET missing', 'HELLO 3 ; CLIENT SETINFO LIB-NAME bench ; SELECT 1 ; INFO']

/** Data commands that have no workload, with the reason. */
export const UNMEASURED: Readonly<Record<string, string>> = {
  lolwut: 'is flagged as a read, but uses no data',
  migrate: 'needs a second server',
  'restore-asking': 'is RESTORE under another name',
  'object|freq': 'is an error under the default eviction policy',
}

const table = new CommandTable(families)

/** Commands that read or write keys or channels, except those for debugging and for managing scripts. */
export const DATA_COMMANDS: readonly CommandSpec[] = table.byNumber.filter((spec) => {
  if (spec.subcommands.length > 0 || spec.name === 'help' || (spec.flags & ADMIN) !== 0) return false
  if (spec.group === 'scripting') return spec.script !== undefined
  return spec.group !== 'cluster' && (spec.flags & (READONLY | MAY_WRITE | PUBSUB)) !== 0
})

function workloadOf(template: string, mode: Workload['mode']): Workload {
  const commands = template.split(' ; ').map((request) => {
    const [name, subcommand] = request.split(' ')
    const spec = table.named(`${name}|${subcommand}`) ?? table.named(name!)
    if (spec === undefined) throw new Error(`the workload "${template}" has an unknown command`)
    return spec
  })
  return { template, mode, commands }
}

export const WORKLOADS: readonly Workload[] = [
  ...PIPELINED.map((template) => workloadOf(template, 'pipelined')),
  ...SEQUENTIAL.map((template) => workloadOf(template, 'sequential')),
  ...ON_NEW_CONNECTION.map((template) => workloadOf(template, 'new connection')),
]

/** A new mesh runs these first. Otherwise the first rows would measure how V8 compiles the path that all writes share. */
export const WARM_UP_WORKLOADS: readonly Workload[] = (['pipelined', 'sequential'] as const).map((mode) =>
  workloadOf('SET target @value ; GET target ; HSET new# @fields ; DEL new#', mode),
)

/** The workloads with one of these commands or command groups, or all if none is given. */
export function selectWorkloads(names: readonly string[]): readonly Workload[] {
  const matches = ({ commands }: Workload, name: string): boolean =>
    commands.some(({ fullName, group }) => [fullName.split('|')[0], `@${group}`].includes(name.toLowerCase()))
  const unknown = names.find((name) => !WORKLOADS.some((workload) => matches(workload, name)))
  if (unknown !== undefined)
    throw new Error(
      `no workload matches "${unknown}": name a command, such as hset, or a group, such as @hash`,
    )
  return WORKLOADS.filter((workload) => names.length === 0 || names.some((name) => matches(workload, name)))
}
