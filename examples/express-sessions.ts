/**
 * Express sessions stored in the mesh: a visitor stays logged in whichever web server responds, and when one of them stops.
 *
 * Run `npm start` in one terminal, and in another: node examples/express-sessions.ts
 */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { createClient } from 'redis'

declare module 'express-session' {
  interface SessionData {
    user: string
    visits: number
  }
}

async function startServer(redisPort: number) {
  const client = createClient({ socket: { port: redisPort } })
  client.on('error', (error) => console.error(`no connection: ${error}`))
  await client.connect()

  const app = express()
  const secret = process.env.SESSION_SECRET ?? 'only for this example'
  app.use(session({ store: new RedisStore({ client }), secret, resave: false, saveUninitialized: false }))

  app.post('/login/:user', (request, response, next) => {
    // Regenerate the session id to prevent session fixation.
    request.session.regenerate((error) => {
      if (error) return next(error)
      request.session.user = request.params.user
      response.json({ user: request.params.user })
    })
  })
  app.get('/', (request, response) => {
    const { user, visits = 0 } = request.session
    if (user === undefined) return response.status(401).json({ error: 'not logged in' })
    request.session.visits = visits + 1
    response.json({ user, visits: visits + 1 })
  })

  const server = app.listen(0)
  await once(server, 'listening')
  const url = `http://localhost:${(server.address() as AddressInfo).port}`
  const stop = async () => {
    server.close()
    await client.close()
  }
  return { url, stop }
}

// Two web servers, as behind a load balancer. Each is connected to a different node.
const port = Number(process.env.REDIS_PORT ?? 6379)
const first = await startServer(port)
const second = await startServer(port + 1)

/** Does what a browser does: it keeps the cookie, and sends it with the next request. */
let cookie = ''
async function visit(name: string, url: string, method = 'GET') {
  const response = await fetch(url, { method, headers: { cookie } })
  cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
  console.log(`${name} server: ${response.status} ${await response.text()}`)
}

await visit('first', first.url)
await visit('first', `${first.url}/login/ada`, 'POST')
await visit('second', second.url)
await visit('first', first.url)
await first.stop()
console.log('the first server has stopped')
await visit('second', second.url)
await second.stop()
