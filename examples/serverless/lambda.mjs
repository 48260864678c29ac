/*
 * An AWS Lambda function that caches a product for a minute. Lambda freezes the process after each response and has no `waitUntil`,
 * so the invocation that refreshes a stale value waits for it. It needs the variable HYPERCACHE_URL, such as redis://10.0.0.1:6379.
 */
import { createClient } from 'hypercache-mesh/client'

const cache = await createClient({ seeds: [process.env.HYPERCACHE_URL], nearCache: true })

export async function handler({ id }) {
  return cache.wrap(`product:${id}`, () => queryProduct(id), {
    ttlMs: 60_000,
    staleMs: 600_000,
    tags: ['products'],
    awaitRefresh: true,
    fallback: true,
  })
}

/** Stands in for a database. */
async function queryProduct(id) {
  await new Promise((resolve) => setTimeout(resolve, 50))
  return { id, version: crypto.randomUUID() }
}
