/**
 * Redis key specs for COMMAND: where each command's keys are and how they are accessed.
 *
 * Each table line pairs a list of specs, written `position flag flag ...`, with the commands they apply to. Positions:
 * - `1`: argument 1
 * - `1..-2`: argument 1 through the second-to-last
 * - `1..1`: argument 1 and one more
 * - `1..-1/2`: every second argument
 * - `2#`: argument 2 is the key count, and the keys follow it
 * - `4>STREAMS`: the keys follow this keyword, searched for from argument 4
 * - `?`: unknown without parsing the arguments
 *
 * Unlisted commands derive their key specs from the key range in their definition.
 */
import type { Args } from '../../../../resp/index.ts'
import { READONLY } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'

export interface KeySpec {
  readonly kind: 'range' | 'counted' | 'unknown'
  /** The first key argument, or the argument with the number of keys. */
  readonly index: number
  /** The last key, as Redis counts it: relative to the first key, or negative from the end. */
  readonly last: number
  readonly step: number
  /** The keyword that precedes the keys. The search for it starts at `index`. */
  readonly keyword?: string
  readonly accessFlags: readonly string[]
  readonly notes: string | undefined
}

const KEY_SPEC_TABLE: readonly (readonly [specs: string, names: string])[] = [
  ['1 RW insert', 'append hsetnx linsert lpush lpushx rpush rpushx sadd'],
  [
    '1 RO access',
    'bitcount bitfield_ro bitpos expiretime get getbit getrange hget hgetall hkeys hmget hrandfield hscan hvals ' +
      'lindex lpos lrange pexpiretime pttl smembers smismember srandmember sscan substr ttl zcount zlexcount zmscore ' +
      'zrandmember zrange zrangebylex zrangebyscore zrank zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan ' +
      'zscore',
  ],
  ['1 RW access update variable_flags', 'bitfield set'],
  ['2 OW update, 3..-1 RO access', 'bitop'],
  ['1 RW access delete, 2 RW insert', 'blmove brpoplpush lmove rpoplpush smove'],
  ['2# RW access delete', 'blmpop bzmpop'],
  ['1..-2 RW access delete', 'blpop brpop bzpopmax bzpopmin'],
  ['1 RO access, 2 OW update', 'copy'],
  [
    '1 RW access update',
    'decr decrby getex getset hincrby hincrbyfloat incr incrby incrbyfloat move setbit zincrby',
  ],
  ['2# RW access update', 'eval evalsha fcall'],
  ['2# RO access', 'eval_ro evalsha_ro fcall_ro'],
  ['1..-1 RM delete', 'del unlink'],
  ['1..-1 RO', 'exists touch watch'],
  ['1 RW update', 'expire expireat hmset hset lset persist pexpire pexpireat setrange zadd'],
  ['1 RW access delete', 'getdel lpop rpop spop zpopmax zpopmin'],
  ['1 RW delete', 'hdel lrem ltrim srem zrem zremrangebylex zremrangebyrank zremrangebyscore'],
  ['1 RO', 'hexists hlen hstrlen llen scard sismember strlen type zcard'],
  ['1..1 RO access', 'lcs'],
  ['1# RW access delete', 'lmpop zmpop'],
  ['2 RO', 'memory|usage object|freq object|encoding object|refcount object|idletime'],
  ['1..-1 RO access', 'mget sdiff sinter sunion'],
  ['1..-1/2 OW update', 'mset'],
  ['1..-1/2 OW insert', 'msetnx'],
  ['1 OW update', 'psetex setex'],
  ['1 RW access delete, 2 OW update', 'rename'],
  ['1 RW access delete, 2 OW insert', 'renamenx'],
  ['1 OW update, 2..-1 RO access', 'sdiffstore sinterstore sunionstore'],
  ['1 OW insert', 'setnx'],
  ['1# RO access', 'sintercard zdiff zinter zintercard zunion'],
  ['1 RO access, ? RO access, ? OW update', 'sort'],
  ['1 RO access, ? RO access', 'sort_ro'],
  ['1 not_key', 'spublish'],
  ['1..-1 not_key', 'ssubscribe sunsubscribe'],
  ['1 OW update, 2# RO access', 'zdiffstore zinterstore zunionstore'],
  ['1 OW update, 2 RO access', 'zrangestore'],
  ['1 RW update', 'xack xadd xclaim xsetid'],
  ['1 RW delete', 'xautoclaim xdel xtrim'],
  ['1 RO', 'xlen'],
  ['1>STREAMS RO access', 'xread'],
  ['4>STREAMS RO access', 'xreadgroup'],
  ['2 RW insert', 'xgroup|create xgroup|createconsumer'],
  ['2 RW delete', 'xgroup|delconsumer xgroup|destroy'],
  ['2 RW update', 'xgroup|setid'],
  ['1 RW delete', 'xdelex'],
  ['1 RW update delete', 'xackdel'],
  ['1 RW update', 'geoadd hexpire hexpireat hpersist hpexpire hpexpireat'],
  ['1 RW insert', 'hsetex pfadd'],
  ['1 RW access delete', 'hgetdel'],
  ['1 RM delete', 'delifeq'],
  ['1 RW delete', 'delex'],
  ['1#/2 OW update', 'msetex'],
  ['1..-1 RW access', 'pfcount'],
  ['1 RW access insert, 2..-1 RO access', 'pfmerge'],
  ['2 RW access', 'pfdebug'],
  ['1 RO access, 6>STORE OW update, 6>STOREDIST OW update', 'georadius'],
  ['1 RO access, 5>STORE OW update, 5>STOREDIST OW update', 'georadiusbymember'],
  ['1 OW update, 2 RO access', 'geosearchstore'],
  ['1 OW update', 'restore restore-asking'],
  ['3 RW access delete, -2>KEYS RW access delete incomplete', 'migrate'],
]

const SORT_READS =
  "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive from the content of the " +
  'key we sort'
const WORST_CASE = 'We cannot tell how the keys will be used so we assume the worst'
const NOTES: Readonly<Record<string, readonly (string | undefined)[]>> = {
  bitfield: ['This command allows both access and modification of the key'],
  eval: [`${WORST_CASE}, RW and UPDATE`],
  eval_ro: [`${WORST_CASE}, RO and ACCESS`],
  fcall: [`${WORST_CASE}, RW and UPDATE`],
  fcall_ro: [`${WORST_CASE}, RO and ACCESS`],
  getex: ['RW and UPDATE because it changes the TTL'],
  pfcount: ['RW because it may change the internal representation of the key, and propagate to replicas'],
  set: ['RW and ACCESS due to the optional `GET` argument'],
  sort: [
    undefined,
    SORT_READS,
    "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear anywhere in the argument " +
      'array',
  ],
  sort_ro: [undefined, SORT_READS],
  xadd: ['UPDATE instead of INSERT because of the optional trimming feature'],
}

const SPECS = new Map<string, readonly KeySpec[]>()
for (const [line, names] of KEY_SPEC_TABLE) {
  for (const name of names.split(' ')) {
    SPECS.set(
      name,
      line.split(', ').map((text, i) => readSpec(text, NOTES[name]?.[i])),
    )
  }
}

export function keySpecsOf(command: CommandSpec): readonly KeySpec[] {
  const known = SPECS.get(command.fullName)
  if (known !== undefined) return known
  const accessFlags = (command.flags & READONLY) === 0 ? ['RW', 'access', 'update'] : ['RO', 'access']
  const { first, last, step } = command.keys
  if (first !== 0) {
    const span = last < 0 ? last : last - first
    return [{ kind: 'range', index: first, last: span, step, accessFlags, notes: undefined }]
  }
  if (command.findKeys === undefined) return []
  return [{ kind: 'unknown', index: 0, last: 0, step: 1, accessFlags, notes: undefined }]
}

/** Returns the access flags of the request's i-th key. The first key uses the first spec; all others use the last. */
export function keyAccessFlags(command: CommandSpec, args: Args, i: number): readonly string[] {
  const { accessFlags } = keySpecsOf(command).at(i === 0 ? 0 : -1)!
  return accessFlags.includes('variable_flags') ? resolveVariableFlags(args, command) : accessFlags
}

/** SET also reads if GET is given. BITFIELD writes only with SET or INCRBY. */
function resolveVariableFlags(args: Args, command: CommandSpec): readonly string[] {
  let reads = command.name === 'bitfield'
  let writes = command.name === 'set'
  for (let at = command.name === 'set' ? 3 : 2; at < args.count; at++) {
    if (command.name === 'set') reads ||= args.is(at, 'GET')
    else writes ||= args.is(at, 'SET') || args.is(at, 'INCRBY')
  }
  if (!writes) return ['RO', 'access']
  return reads ? ['RW', 'access', 'update'] : ['OW', 'update']
}

function readSpec(text: string, notes: string | undefined): KeySpec {
  const [position, ...accessFlags] = text.split(' ')
  if (position === '?') return { kind: 'unknown', index: 0, last: 0, step: 1, accessFlags, notes }
  const [from, keyword] = position!.split('>')
  if (keyword !== undefined)
    return {
      kind: 'range',
      index: Number(from),
      last: keyword.startsWith('STORE') ? 0 : -1,
      step: 1,
      keyword,
      accessFlags,
      notes,
    }
  const parts = /^(\d+)(#)?(?:\.\.(-?\d+))?(?:\/(\d+))?$/.exec(position!)
  if (parts === null) throw new Error(`invalid key spec '${text}'`)
  const [, index, counted, last, step] = parts
  const kind = counted === undefined ? 'range' : 'counted'
  return { kind, index: Number(index), last: Number(last ?? 0), step: Number(step ?? 1), accessFlags, notes }
}
