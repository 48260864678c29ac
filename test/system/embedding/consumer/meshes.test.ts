// A user's vitest suite: many tests, each with a mesh of its own.
import { startMesh } from 'hypercache-mesh'
import { Redis } from 'ioredis'
import { expect, test } from 'vitest'

const numbers = [...Array(process.env.THOROUGH ? 50 : 12).keys()]

test.each(numbers)('mesh %i: a write at one node is read at another at QUORUM', async (i) => {
  await using mesh = await startMesh()
  const writer = new Redis(mesh.urls[i % 3]!)
  const reader = new Redis(mesh.urls[(i + 1) % 3]!)
  await reader.call('MESH', 'CONSISTENCY', 'READ', 'QUORUM')
  expect(await reader.dbsize()).toBe(0)
  await writer.set(`key:${i}`, i)
  expect(await reader.get(`key:${i}`)).toBe(`${i}`)
  await Promise.all([writer.quit(), reader.quit()])
})
