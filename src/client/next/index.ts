/**
 * Entry point of `hypercache-mesh/next`: both cache handlers of Next.js (docs/clients/nextjs.md). Start with tagged-entries.ts.
 */
import type { IncrementalHandlerClass, NextCacheOptions, ServerContext, UseCacheHandler } from './api.ts'
import { MeshIncrementalHandler, readBuildId } from './incremental-handler.ts'
import { TaggedEntries } from './tagged-entries.ts'
import { MeshUseCacheHandler } from './use-cache-handler.ts'

export type * from './api.ts'

/** Returns the default export of the module that the `cacheHandler` option names. */
export function createCacheHandler(options: NextCacheOptions): IncrementalHandlerClass {
  const entries = new TaggedEntries(options)
  let buildId: string | undefined
  return class extends MeshIncrementalHandler {
    constructor(context: ServerContext) {
      // A failure is not remembered, because builds without an ID would serve each other's pages.
      buildId ??= readBuildId(context)
      super(entries, buildId ?? 'unknown')
    }
  }
}

/** Returns the default export of a module that the `cacheHandlers` option names. */
export function createUseCacheHandler(options: NextCacheOptions): UseCacheHandler {
  return new MeshUseCacheHandler(new TaggedEntries(options))
}
