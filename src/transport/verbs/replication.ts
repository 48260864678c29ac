/** Verbs that the owners of a slot exchange besides those of Raft (shard.ts): leases, eviction and scrubbing. */
import { isCount, isFlag, isU32 } from '../../../gossip/index.ts'
import { longBodyBytesMax } from '../frame.ts'
import { empty, long, tuple } from '../verb-spec.ts'
import { bytesOnly, contexts, isFingerprint } from './shapes.ts'

export const replicationVerbs = {
  /**
   * WAIT, from a primary to a replica. The replica first acknowledges pending writes, then replies whether its copies
   * of the slots are complete enough to count toward WAIT.
   */
  isComplete: {
    number: 59,
    name: 'is-complete',
    fields: tuple<[fingerprint: number, isAof: boolean]>(isFingerprint, isFlag),
    bodyBytesMax: 0,
    reply: { fields: tuple<[qualifies: boolean]>(isFlag), bodyBytesMax: 0 },
  },
  effectContexts: { ...contexts, number: 111, name: 'effect-contexts' },
  /** A replica requests or renews a read lease (lease-protocol.ts). `databaseOrder` identifies its SWAPDB mapping. */
  lease: {
    number: 88,
    name: 'lease',
    fields: tuple<[reads: number, roundTripMs: number, databaseOrder: number]>(isCount, isCount, isU32),
    bodyBytesMax: 0,
    reply: {
      fields: tuple<[generation: number, lastIndex: number, visibleIndex: number, wallMs: number]>(
        isCount,
        isCount,
        isCount,
        isCount,
      ),
      bodyBytesMax: 0,
    },
  },
  /** The reply confirms that the receiver no longer uses the sender's lease. */
  revoke: { number: 89, name: 'revoke', fields: [], bodyBytesMax: 0, reply: empty },
  /** Body: keys that the holder of a lease has read. */
  touched: { ...long, number: 96, name: 'touched', fields: [] },
  /** Asks a primary to evict keys because the sender, a replica, is low on memory. */
  evict: {
    number: 54,
    name: 'evict',
    fields: tuple<[bytes: number]>(isCount),
    bodyBytesMax: 0,
    reply: { fields: tuple<[freedBytes: number]>(isCount), bodyBytesMax: 0 },
  },
  /** Digests of chunks of values (scrub-protocol.ts). */
  scrubDigests: {
    ...long,
    number: 76,
    name: 'scrub-digests',
    isRoutine: true,
    fields: [],
    reply: bytesOnly,
  },
  /** The whole value of one key, for a primary whose copy differs from the majority's. */
  scrubValue: {
    ...long,
    number: 77,
    name: 'scrub-value',
    isPausable: true,
    fields: [],
    reply: { fields: tuple<[version: number, term: number]>(isCount, isU32), bodyBytesMax: longBodyBytesMax },
  },
} as const
