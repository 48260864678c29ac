// A user's test with fake timers: the nodes keep the real ones, and keys expire by the fake date.
import { startMesh } from 'hypercache-mesh'
import { Redis } from 'ioredis'
import { expect, test, vi } from 'vitest'

test('a mesh starts under fake timers, and its keys expire by the fake date', async () => {
  vi.useFakeTimers()
  await using mesh = await startMesh()
  const redis = new Redis(mesh.nodes[0].url)
  await redis.set('session', 'ada', 'EX', 3600)
  expect(await redis.get('session')).toBe('ada')
  vi.advanceTimersByTime(3_601_000)
  expect(await redis.get('session')).toBe(null)
  expect(await redis.set('session', 'bob')).toBe('OK')
  await redis.quit()
})
