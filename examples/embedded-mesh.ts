/*
 * A mesh of three nodes inside this process, as a test would start it. One node is killed, and its keys are still there.
 * It needs no running mesh. In your application, import from 'hypercache-mesh'.
 *
 *   node examples/embedded-mesh.ts
 */
import { Redis } from 'ioredis'
import { startMesh } from '../src/index.ts'

// `await using` closes the mesh at the end of the scope.
await using mesh = await startMesh()
const [first, second] = mesh.nodes

const writer = new Redis(first.url)
await writer.set('order:1', 'paid')
await writer.quit()

await first.kill()
console.log(`${first.name} is killed`)

const reader = new Redis(second.url)
console.log(`${second.name} says: order 1 is ${await reader.get('order:1')}`)
await reader.quit()
