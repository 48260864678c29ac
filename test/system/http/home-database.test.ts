/*
 * Tests that an unchanged client with its own credential gets its own database over REST.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Redis } from '@upstash/redis'
import { withHarness } from './http-harness.ts'

const STAGING = 'staging on >p ~* +@all -@admin db=3,4'

test('a user who may use only other databases neither reads nor flushes database 0 over REST', () =>
  withHarness({ requirepass: 'top', user: STAGING }, {}, async (harness) => {
    const production = new Redis({ url: harness.url, token: 'top' })
    const staging = new Redis({ url: harness.url, token: 'staging:p' })
    await production.set('owner', 'production')
    assert.equal(await staging.get('owner'), null)
    assert.equal(await staging.flushdb(), 'OK')
    await assert.rejects(staging.flushall(), /NOPERM No permissions to access database/)
    await staging.set('owner', 'staging')
    assert.equal(await production.get('owner'), 'production')

    const authorization = 'Bearer staging:p'
    const ownerWith = async (headers: Record<string, string>): Promise<unknown> =>
      (await harness.request('GET', '/get/owner', undefined, { authorization, ...headers })).json
    assert.deepEqual(await ownerWith({}), { result: 'staging' })
    assert.deepEqual(await ownerWith({ database: '3' }), { result: 'staging' })
    assert.deepEqual(await ownerWith({ database: '4' }), { result: null })
    assert.deepEqual(await ownerWith({ database: '0' }), {
      error: 'NOPERM No permissions to access database',
    })
  }))

test("an HTTP token starts in database 0, whatever the default user's databases are", () => {
  const token = 'a-token-of-sixteen-characters'
  const settings = { 'http-token': token, 'http-items': 'yes', user: 'default on >top ~* +@all db=3' }
  return withHarness(settings, {}, async (harness) => {
    await new Redis({ url: harness.url, token }).set('owner', 'token')
    assert.equal(await new Redis({ url: harness.url, token: 'top' }).get('owner'), null)
    const item = await harness.request('GET', '/internal/get?key=owner', undefined, {
      authorization: `Bearer ${token}`,
    })
    assert.match(JSON.stringify(item.json), /"token"/)
  })
})
