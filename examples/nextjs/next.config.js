import { fileURLToPath } from 'node:url'

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url))

export default {
  output: 'standalone',
  cacheComponents: true,
  // Pages, route handlers, fetch and unstable_cache.
  cacheHandler: pathOf('cache/handler.js'),
  // 'use cache' functions.
  cacheHandlers: { default: pathOf('cache/use-cache-handler.js') },
  // The memory of one server would not learn of the invalidations of the others.
  cacheMaxMemorySize: 0,
}
