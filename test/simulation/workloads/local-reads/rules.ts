/*
 * Mutations that each disable one rule of docs/internals/reply-cache.md on a node:
 * `npm run sim -- local-reads --without RULE`. reply-cache-rules.test.ts shows that every rule is needed.
 */
import { replyEnd } from '../../../../resp/index.ts'
import { NO_EXPIRY } from '../../../../src/mesh/routing/reply-cache/fill-trailer.ts'
import { variantOf } from '../../../../src/mesh/routing/reply-cache/variant.ts'
import { ANY_PROOF } from '../../../../src/redis/session/sync-tokens.ts'
import { instantOf } from '../../../../src/runtime/scheduling/instant.ts'
import type { DataNode } from '../../harness/data-node.ts'

const cacheOf = ({ mesh }: DataNode) => mesh.routing.replyCache
const subscribersOf = ({ mesh }: DataNode) => mesh.routing.cacheSubscribers
const ignore = (): void => {}

export const REPLY_CACHE_RULES = {
  /** Only the timer sends key names. A new subscription is still announced, or nothing would be cached. */
  'invalidations-precede-frames'(node) {
    const subscribers = subscribersOf(node)
    const beforeFrame = subscribers.beforeFrame.bind(subscribers)
    subscribers.beforeFrame = (link) => subscribers.queuedBytes === 0 && beforeFrame(link)
  },
  'foreign-data-suspends-hits'(node) {
    cacheOf(node).onDataFrom = ignore
  },
  'invalidations-cancel-fills'(node) {
    const { table } = cacheOf(node)
    const remove = table.remove.bind(table)
    table.remove = (entry) => entry.isFilled && remove(entry)
  },
  'lost-invalidations-clear'(node) {
    cacheOf(node).onInvalidationsLost = ignore
  },
  'new-links-suspend-hits'(node) {
    cacheOf(node).onLinkUp = ignore
  },
  'proofs-age-from-request'(node) {
    cacheOf(node).proofStart = () => instantOf(node.mesh.clock)
  },
  'proofs-age-by-wall-clock'(node) {
    cacheOf(node).proofStart = ({ monotonicMs }) => ({ monotonicMs, wallMs: Number.POSITIVE_INFINITY })
  },
  'proofs-need-a-quorum'(node) {
    subscribersOf(node).proofs.confirm = (_slots, done) => done(true)
  },
  'fills-need-a-quorum'(node) {
    cacheOf(node).fillFlags = (flags) => flags
  },
  'repairs-invalidate'({ node }) {
    const { tracking } = node.state
    const onEntryChanged = tracking.onEntryChanged.bind(tracking)
    tracking.onEntryChanged = (ref, isByClient) => tracking.writer !== null && onEntryChanged(ref, isByClient)
  },
  'new-primaries-clear'(node) {
    const cache = cacheOf(node)
    cache.onPrimariesChanged = ignore
    cache.beforeServing = ignore
    cache.onDataFrom = ignore
  },
  'hits-wait-for-earlier-requests'(node) {
    cacheOf(node).hasOpenRequests = () => false
  },
  'blocked-hits-are-hedged'(node) {
    cacheOf(node).hedges.add = ignore
  },
  'entries-expire'(node) {
    subscribersOf(node).lifetimeOf = () => NO_EXPIRY
  },
  'field-writes-invalidate'(node) {
    subscribersOf(node).keys.onFieldsChanged = ignore
  },
  'key-changes-invalidate-fields'(node) {
    cacheOf(node).table.invalidateAllFields = ignore
  },
  'tracking-clients-are-flushed'(node) {
    cacheOf(node).flushTrackingClients = ignore
  },
  'absent-keys-are-tracked'(node) {
    const { keys } = subscribersOf(node)
    const add = keys.add.bind(keys)
    keys.add = (reader, ...key) => node.node.space.peek(0, ...key) !== 0 && add(reader, ...key)
  },
  /** An MGET takes its first element from the cache even if another key misses. */
  'mget-hits-all-or-nothing'(node) {
    const cache = cacheOf(node)
    const onForward = cache.onForward.bind(cache)
    cache.onForward = (session, spec, args, item) => {
      const first = cache.table.find(cache.variantOf(session, spec), args, 1, 1)
      const cached = spec.name === 'mget' && first?.isFilled ? first.copyReply() : undefined
      onForward(session, spec, args, item)
      if (cached === undefined) return
      const { receiver } = item
      item.receiver = {
        fillReply(placeholder, reply) {
          const start = reply.indexOf('\n') + 1
          if (start === reply.length) return receiver.fillReply(placeholder, reply)
          const rest = reply.subarray(replyEnd(reply, start))
          receiver.fillReply(placeholder, Buffer.concat([reply.subarray(0, start), cached, rest]))
        },
      }
    }
  },
  'entries-are-per-command'(node) {
    cacheOf(node).variantOf = ({ database, protocol }) => variantOf(0, database, protocol)
  },
  'entries-are-per-session-state'(node) {
    cacheOf(node).variantOf = (_session, spec) => variantOf(spec.number, 0, 2)
  },
  'sessions-bypass'(node) {
    cacheOf(node).isBypassed = ({ isForwarded }) => isForwarded
  },
  'user-changes-reach-caches'(node) {
    subscribersOf(node).peerIds = () => []
    subscribersOf(node).onUsersChanged = ignore
  },
  'flushes-clear'(node) {
    subscribersOf(node).onGap = ignore
    cacheOf(node).onDatabasesChanged = ignore
  },
  'hits-are-reported'(node) {
    subscribersOf(node).touch = ignore
  },
  'thaws-suspend-hits'(node) {
    cacheOf(node).onThaw = ignore
  },
  'subscriptions-outlive-links'(node) {
    subscribersOf(node).limits.keptMs = 4000
  },
  'evictions-invalidate'(node) {
    const { keys } = subscribersOf(node)
    keys.evict = (key) => keys.remove(key)
  },
  'overflows-clear'(node) {
    subscribersOf(node).onOverflow = ignore
  },
  'tokens-need-a-new-proof'({ node }) {
    node.state.syncTokens.observe = () => ANY_PROOF
  },
  'tokens-inherit'({ node }) {
    const { syncTokens } = node.state
    const issue = syncTokens.issue.bind(syncTokens)
    syncTokens.issue = () => issue(ANY_PROOF)
  },
} satisfies Record<string, (node: DataNode) => void>
