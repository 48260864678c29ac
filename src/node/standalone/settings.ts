/**
 * Maps directives to the components that use them. Values are applied at startup and after each CONFIG SET, so hot
 * paths never read the configuration.
 */
import type { OutputLimits, ServerLimits } from '../../../resp/index.ts'
import { findDirective } from '../../config/directives.ts'
import { GlobSet } from '../../config/glob.ts'
import type { Config, DirectiveName } from '../../config/index.ts'
import { protectedPatterns } from '../../config/protected-keys.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { dumpAllowanceBytes } from '../../redis/session/request-limits.ts'
import type { LogThreshold } from '../../runtime/log/log.ts'
import type { Eviction } from '../../store/eviction/eviction.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Defragmentation } from '../../store/memory/defragmentation.ts'
import { payloadBytesMax } from '../../transport/frame.ts'

/** The node components that directives configure. */
export interface ConfigurableNode {
  readonly state: NodeState
  readonly space: Keyspace
  readonly eviction: Eviction
  readonly defragmentation: Defragmentation
  readonly serverLimits: ServerLimits
  readonly outputLimits: Readonly<Record<'normal' | 'pubsub', OutputLimits>>
  cycleMs: number
  setEventFlags(flags: number): void
  updateImportMode(nowMs: number): void
}

type Apply = (node: ConfigurableNode, config: Config) => void

interface Setting {
  readonly directives: readonly DirectiveName[]
  readonly apply: Apply
}

const SETTINGS: readonly Setting[] = [
  {
    directives: ['maxmemory', 'maxmemory-policy', 'maxmemory-samples', 'lfu-log-factor', 'lfu-decay-time'],
    apply: (node, config) => {
      const settings = node.eviction.settings
      settings.maxmemoryBytes = config.number('maxmemory')
      settings.policy = config.text('maxmemory-policy')
      settings.samples = config.number('maxmemory-samples')
      settings.lfuLogFactor = config.number('lfu-log-factor')
      settings.lfuDecayMinutes = config.number('lfu-decay-time')
      node.eviction.refresh(node.state.ports.wallMs())
    },
  },
  {
    directives: ['maxmemory-protected-keys'],
    apply: ({ eviction }, config) => {
      const patterns = protectedPatterns(config.list('maxmemory-protected-keys'))
      eviction.protect(patterns.length === 0 ? null : new GlobSet(patterns))
    },
  },
  {
    directives: ['min-replicas-to-write', 'min-replicas-max-lag'],
    apply: ({ state }, config) => {
      state.replicasMin =
        config.number('min-replicas-max-lag') === 0 ? 0 : config.number('min-replicas-to-write')
    },
  },
  {
    directives: ['tracking-table-max-keys'],
    apply: ({ state }, config) => {
      state.tracking.setKeysMax(config.number('tracking-table-max-keys'))
    },
  },
  { directives: ['import-until'], apply: (node) => node.updateImportMode(node.state.ports.wallMs()) },
  {
    directives: ['tracing-sample-every'],
    apply: ({ state: { spans } }, config) => {
      if (spans !== null) spans.sampleEvery = config.number('tracing-sample-every')
    },
  },
  {
    directives: [
      'activedefrag',
      'active-defrag-ignore-bytes',
      'active-defrag-threshold-lower',
      'active-defrag-threshold-upper',
      'active-defrag-cycle-min',
      'active-defrag-cycle-max',
    ],
    apply: (node, config) => {
      const settings = node.defragmentation.settings
      settings.isOn = config.is('activedefrag')
      settings.ignoreBytes = config.number('active-defrag-ignore-bytes')
      settings.thresholdLowerPercent = config.number('active-defrag-threshold-lower')
      settings.thresholdUpperPercent = config.number('active-defrag-threshold-upper')
      settings.cycleMinPercent = config.number('active-defrag-cycle-min')
      settings.cycleMaxPercent = config.number('active-defrag-cycle-max')
    },
  },
  {
    directives: [
      'hash-max-listpack-entries',
      'hash-max-listpack-value',
      'set-max-intset-entries',
      'set-max-listpack-entries',
      'set-max-listpack-value',
      'list-max-listpack-size',
      'zset-max-listpack-entries',
      'zset-max-listpack-value',
      'stream-node-max-bytes',
      'stream-node-max-entries',
      'hll-sparse-max-bytes',
    ],
    apply: (node, config) => {
      const limits = node.space.limits
      limits.hashListpackEntries = config.number('hash-max-listpack-entries')
      limits.hashListpackValueBytes = config.number('hash-max-listpack-value')
      limits.setIntsetEntries = config.number('set-max-intset-entries')
      limits.setListpackEntries = config.number('set-max-listpack-entries')
      limits.setListpackValueBytes = config.number('set-max-listpack-value')
      limits.listListpackSize = config.number('list-max-listpack-size')
      limits.sortedSetListpackEntries = config.number('zset-max-listpack-entries')
      limits.sortedSetListpackValueBytes = config.number('zset-max-listpack-value')
      limits.streamNodeBytes = config.number('stream-node-max-bytes')
      limits.streamNodeEntries = config.number('stream-node-max-entries')
      limits.sparseHyperLogLogBytes = config.number('hll-sparse-max-bytes')
    },
  },
  {
    directives: ['client-query-buffer-limit', 'proto-max-bulk-len'],
    apply: (node, config) => {
      node.serverLimits.parser.queryBytesMax = config.number('client-query-buffer-limit')
      node.serverLimits.parser.bulkBytesMax = config.number('proto-max-bulk-len') + dumpAllowanceBytes(config)
    },
  },
  {
    directives: ['proto-max-bulk-len', 'collection-size-limit', 'request-memory-limit'],
    apply: ({ state: { requestLimits } }, config) => {
      requestLimits.stringBytesMax = Math.min(config.number('proto-max-bulk-len'), payloadBytesMax)
      requestLimits.collectionBytesMax = config.number('collection-size-limit')
      requestLimits.memoryBytesMax = config.number('request-memory-limit') || Number.POSITIVE_INFINITY
    },
  },
  {
    directives: ['maxmemory', 'client-query-buffer-limit', 'proto-max-reply-len', 'hints-max-bytes'],
    apply: ({ state }, config) => state.memory.configure(config.memoryBudgetBytes),
  },
  {
    directives: ['proto-max-reply-len'],
    apply: (node, config) => {
      node.state.scripting.limits.replyBytesMax = config.number('proto-max-reply-len')
    },
  },
  {
    directives: ['busy-reply-threshold', 'lua-memory-limit', 'script-cache-limit'],
    apply: ({ state: { scripting } }, config) => {
      scripting.busyAfterMs = config.number('busy-reply-threshold') || Number.POSITIVE_INFINITY
      scripting.limits.memoryBytesMax = config.number('lua-memory-limit')
      const isScaled = config.source('script-cache-limit') === 'default'
      for (const { catalog } of [scripting.cache, scripting.libraries])
        catalog.bytesMax = config.number('script-cache-limit')
      scripting.cache.catalog.peerBytesMax = isScaled
        ? Number(findDirective('script-cache-limit')!.default)
        : 0
    },
  },
  {
    directives: ['timeout', 'tcp-keepalive', 'maxclients', 'tcp-backlog'],
    apply: (node, config) => {
      node.serverLimits.idleTimeoutMs = config.number('timeout') * 1000
      node.serverLimits.tcpKeepAliveSeconds = config.number('tcp-keepalive')
      node.serverLimits.clientsMax = config.number('maxclients')
      node.serverLimits.backlogMax = config.number('tcp-backlog')
    },
  },
  {
    directives: ['client-output-buffer-limit'],
    apply: (node, config) => {
      for (const clientClass of ['normal', 'pubsub'] as const) {
        Object.assign(node.outputLimits[clientClass], config.outputLimit(clientClass))
      }
    },
  },
  {
    directives: ['slowlog-log-slower-than', 'slowlog-max-len'],
    apply: (node, config) => {
      node.state.slowLog.thresholdUs = config.number('slowlog-log-slower-than')
      node.state.slowLog.entriesMax = config.number('slowlog-max-len')
    },
  },
  {
    directives: ['acllog-max-len'],
    apply: (node, config) => {
      node.state.users.log.entriesMax = config.number('acllog-max-len')
    },
  },
  {
    directives: ['latency-monitor-threshold'],
    apply: (node, config) => {
      node.state.latency.thresholdMs = config.number('latency-monitor-threshold')
    },
  },
  {
    directives: ['notify-keyspace-events'],
    apply: (node, config) => node.setEventFlags(config.number('notify-keyspace-events')),
  },
  {
    directives: ['hz'],
    apply: (node, config) => {
      node.cycleMs = Math.max(1, Math.floor(1000 / config.number('hz')))
    },
  },
  {
    directives: ['loglevel'],
    apply: (node, config) => node.state.log.setLevel(config.text('loglevel') as LogThreshold),
  },
]

export function applySettings(node: ConfigurableNode): void {
  const config = node.state.config
  for (const setting of SETTINGS) {
    const apply = () => setting.apply(node, config)
    apply()
    for (const directive of setting.directives) config.onChange(directive, apply)
  }
}
