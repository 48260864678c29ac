/**
 * The Redis command tips that COMMAND reports to clients and proxies, and the replacements for deprecated commands.
 */
const COMMANDS_BY_TIP: readonly (readonly [tip: string, names: string])[] = [
  [
    'nondeterministic_output',
    'dump migrate client|info client|list cluster|bumpepoch cluster|count-failure-reports cluster|info cluster|links cluster|nodes cluster|replicas cluster|shards ' +
      'cluster|myshardid cluster|slaves cluster|slots cluster|slot-stats cluster|getkeysinslot hrandfield hscan info lastsave latency|doctor latency|graph ' +
      'latency|histogram latency|history latency|latest memory|doctor memory|malloc-stats memory|stats ' +
      'object|encoding object|freq object|idletime object|refcount pttl scan spop ' +
      'srandmember sscan time ttl xadd xautoclaim xclaim xinfo|consumers xpending xtrim zrandmember zscan function|stats',
  ],
  [
    'nondeterministic_output_order',
    'command command|docs command|info command|list function|list hgetall hkeys hvals module|list sdiff sinter smembers sunion',
  ],
  [
    'request_policy:all_nodes',
    'acl|deluser acl|save acl|setuser client|setinfo client|setname config|resetstat config|rewrite ' +
      'config|set latency|doctor latency|graph latency|histogram latency|history latency|latest latency|reset ' +
      'script|flush script|load slowlog|get slowlog|len slowlog|reset',
  ],
  [
    'request_policy:all_shards',
    'cluster|slot-stats dbsize flushall flushdb info keys memory|doctor memory|malloc-stats memory|purge memory|stats ping randomkey wait waitaof ' +
      'function|delete function|flush function|kill function|load function|restore function|stats script|exists script|kill',
  ],
  ['request_policy:multi_shard', 'del exists mget mset msetex touch unlink'],
  ['request_policy:special', 'scan'],
  [
    'response_policy:all_succeeded',
    'acl|deluser acl|save acl|setuser client|setinfo client|setname config|resetstat config|rewrite ' +
      'config|set flushall flushdb memory|purge mset msetex ping slowlog|reset ' +
      'function|delete function|flush function|load function|restore script|flush script|load',
  ],
  ['response_policy:agg_sum', 'dbsize del exists latency|reset slowlog|len touch unlink'],
  ['response_policy:one_succeeded', 'function|kill script|kill'],
  ['response_policy:agg_logical_and', 'script|exists'],
  ['response_policy:agg_min', 'wait waitaof'],
  [
    'response_policy:special',
    'info latency|doctor latency|graph latency|histogram latency|history latency|latest memory|doctor ' +
      'memory|malloc-stats memory|stats function|stats randomkey scan',
  ],
  // Redis lists these tips last.
  ['nondeterministic_output', 'randomkey slowlog|get slowlog|len'],
  ['nondeterministic_output_order', 'keys'],
]

export interface Deprecation {
  readonly since: string
  readonly replacedBy: string
}

const DEPRECATED: Readonly<Record<string, Deprecation>> = {
  substr: { since: '2.0.0', replacedBy: '`GETRANGE`' },
  setnx: { since: '2.6.12', replacedBy: '`SET` with the `NX` argument' },
  setex: { since: '2.6.12', replacedBy: '`SET` with the `EX` argument' },
  psetex: { since: '2.6.12', replacedBy: '`SET` with the `PX` argument' },
  quit: { since: '7.2.0', replacedBy: 'just closing the connection' },
  hmset: { since: '4.0.0', replacedBy: '`HSET` with multiple field-value pairs' },
  'cluster|slaves': { since: '5.0.0', replacedBy: '`CLUSTER REPLICAS`' },
  'cluster|slots': { since: '7.0.0', replacedBy: '`CLUSTER SHARDS`' },
  georadius: { since: '6.2.0', replacedBy: '`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument' },
  georadius_ro: { since: '6.2.0', replacedBy: '`GEOSEARCH` with the `BYRADIUS` argument' },
  georadiusbymember: {
    since: '6.2.0',
    replacedBy: '`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments',
  },
  georadiusbymember_ro: {
    since: '6.2.0',
    replacedBy: '`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments',
  },
  getset: { since: '6.2.0', replacedBy: '`SET` with the `!GET` argument' },
  rpoplpush: { since: '6.2.0', replacedBy: '`LMOVE` with the `RIGHT` and `LEFT` arguments' },
  brpoplpush: { since: '6.2.0', replacedBy: '`BLMOVE` with the `RIGHT` and `LEFT` arguments' },
  zrevrange: { since: '6.2.0', replacedBy: '`ZRANGE` with the `REV` argument' },
  zrangebyscore: { since: '6.2.0', replacedBy: '`ZRANGE` with the `BYSCORE` argument' },
  zrevrangebyscore: { since: '6.2.0', replacedBy: '`ZRANGE` with the `REV` and `BYSCORE` arguments' },
  zrangebylex: { since: '6.2.0', replacedBy: '`ZRANGE` with the `BYLEX` argument' },
  zrevrangebylex: { since: '6.2.0', replacedBy: '`ZRANGE` with the `REV` and `BYLEX` arguments' },
}

const TIPS = new Map<string, string[]>()
for (const [tip, names] of COMMANDS_BY_TIP) {
  for (const name of names.split(' ')) TIPS.set(name, [...(TIPS.get(name) ?? []), tip])
}

const NONE: readonly string[] = []

export function tipsOf(fullName: string): readonly string[] {
  return TIPS.get(fullName) ?? NONE
}

export function deprecationOf(fullName: string): Deprecation | undefined {
  return DEPRECATED[fullName]
}
