/**
 * Publish and subscribe over several nodes: what a client publishes at one node reaches the subscribers at all nodes.
 *
 * Run `npm start` in one terminal, and in another: node examples/pubsub.ts
 */
import { once } from 'node:events'
import { Redis } from 'ioredis'

const port = Number(process.env.REDIS_PORT ?? 6379)

// The publisher has its own connection: with RESP2, a connection that has subscribed can send no other commands.
const publisher = new Redis({ port })
const subscribers = [port, port + 1, port + 2].map((port) => new Redis({ port }))
for (const client of [publisher, ...subscribers]) {
  client.on('error', (error) => console.error(`no connection: ${error}`))
}

for (const subscriber of subscribers) {
  subscriber.on('message', (channel, message) => {
    console.log(`  subscriber at ${subscriber.options.port} received on ${channel}: ${message}`)
  })
  await subscriber.subscribe('news')
}

for (const message of ['good morning', 'good night']) {
  console.log(`published at ${port}: ${message}`)
  const deliveries = subscribers.map((subscriber) => once(subscriber, 'message'))
  await publisher.publish('news', message)
  await Promise.all(deliveries)
}

await Promise.all([publisher, ...subscribers].map((client) => client.quit()))
