/**
 * The IPC messages between the workers of an edge node (edge-worker.ts) and their supervisor (run-workers.ts). Workers are
 * numbered from 1.
 */
import type { WorkerSamples } from '../node/metrics/metric.ts'

/** Tells a process which worker it is. It is not a directive, so the worker removes it before it reads its configuration. */
export const WORKER_VARIABLE = 'HYPERCACHE_WORKER_NUMBER'

export type FromWorker =
  | { readonly kind: 'shutdown' }
  /** Reports a CONFIG SET, as names and values. A starting worker sends none, in order to get the earlier ones. */
  | { readonly kind: 'config'; readonly pairs: readonly string[] }
  | { readonly kind: 'scrape' }
  | { readonly kind: 'samples'; readonly samples: WorkerSamples }

export type ToWorker =
  /** The latest value of each directive that any worker has set. `isReply` is true for the worker that caused the message. */
  | { readonly kind: 'config'; readonly pairs: readonly string[]; readonly isReply: boolean }
  | { readonly kind: 'collect' }
  /** The reply to all of this worker's `scrape` messages so far. A worker that did not respond is null. */
  | { readonly kind: 'scraped'; readonly workers: readonly (WorkerSamples | null)[] }
