/**
 * The cluster client of ioredis. It sends each command to the primary of its key, so that no node has to forward it, and
 * it continues with the other nodes when one fails.
 *
 * Run `npm start` in one terminal, and in another: node examples/ioredis-cluster.ts
 */
import { Cluster } from 'ioredis'

// One node is enough to find all others. List several, so that the client can start while one of them is down.
const port = Number(process.env.REDIS_PORT ?? 6379)
const cache = new Cluster([{ port }, { port: port + 1 }, { port: port + 2 }])
cache.on('error', (error) => console.error(`no connection: ${error}`))

const cities = ['Lima', 'Oslo', 'Rome', 'Kyiv', 'Cairo', 'Quito']
await Promise.all(cities.map((city, i) => cache.set(`city:${i}`, city, 'EX', 60)))

// There is one primary unless the mesh is sharded.
const primaries = cache.nodes('master').map(({ options }) => options.port)
console.log(`primaries: ${primaries.sort().join(', ')}`)

// These keys have different slots. The mesh serves them anyway, whereas Redis Cluster would refuse the command.
console.log(`cities: ${(await cache.mget(cities.map((_, i) => `city:${i}`))).join(', ')}`)

// This client requires the keys of a transaction in one slot. Only the part in braces decides which one that is.
await cache.multi().hset('{cart:7}:items', 'apples', 3, 'pears', 2).set('{cart:7}:owner', 'Ada').exec()
const items = await cache.hgetall('{cart:7}:items')
console.log(`${await cache.get('{cart:7}:owner')} has ${items.apples} apples and ${items.pears} pears`)

await cache.quit()
