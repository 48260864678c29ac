// Test flow for express-session with connect-redis: two web servers share their sessions.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { createClient } from 'redis'
import type { Address, FlowFixture } from './flow.ts'

async function startServer(fixture: FlowFixture, address: Address): Promise<string> {
  const client = fixture.watch(createClient({ socket: { ...address } }), (one) => one.close())
  await client.connect()
  const store = new RedisStore({ client })
  const app = express().use(session({ store, secret: fixture.name, resave: false, saveUninitialized: false }))
  app.get('/visit', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    response.json(request.session.visits)
  })
  app.get('/visits', (request, response) => response.json(request.session.visits ?? 0))
  app.get('/logout', (request, response) => request.session.destroy(() => response.json(0)))
  const server = fixture.watch(app.listen(0, '127.0.0.1'), (one) => one.close())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

declare module 'express-session' {
  interface SessionData {
    visits: number
  }
}

export async function sharedSessions(fixture: FlowFixture): Promise<void> {
  const urls = [await startServer(fixture, fixture.entry), await startServer(fixture, fixture.other)]
  let cookie = ''
  const get = async (url: string): Promise<unknown> => {
    const response = await fetch(url, { headers: { cookie } })
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    return response.json()
  }
  for (let visits = 1; visits <= 10; visits++) {
    assert.equal(await get(`${urls[visits % 2]}/visit`), visits)
    for (const url of urls) assert.equal(await get(`${url}/visits`), visits)
  }
  await get(`${urls[0]}/logout`)
  for (const url of [...urls, ...urls]) assert.equal(await get(`${url}/visits`), 0)
}
