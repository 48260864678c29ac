/*
 * Every command is attacked through a replica (test/unit/redis/commands/memory-attacks.ts), on three persistent nodes that are killed above
 * 512 MB. None may die, and they must start again from their files.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { MB, SmallMesh, type UnparsedReplies } from '../../support/small-mesh.ts'
import * as attacks from '../../unit/redis/commands/memory-attacks.ts'

const SIZES: attacks.Sizes = { hugeBytes: 4 * MB, tinyCount: 200_000, repeats: 150, manyRepeats: 100_000 }
/** With the target and a copy of it, the nodes are nearly full. */
const BALLAST_MB = 60

/** An attack may have filled the nodes. The primary refuses writes until the replicas have applied the cleanup and reported that. */
async function awaitFreeMemory(small: SmallMesh): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const reply = await small.call('SET', 'probe', '')
    if (reply.value === 'OK') return
    assert.match(String(reply.value), /^OOM/)
    assert.ok(attempt < 1000, 'the memory of deleted keys is not freed')
    await sleep(10)
  }
}

async function attackTarget(small: SmallMesh, target: attacks.Target): Promise<void> {
  const sizeOfTarget = async (): Promise<number> =>
    Number((await small.call('MEMORY', 'USAGE', attacks.KEY)).value) || 0
  const create = async (): Promise<number> => {
    await small.send('cleaning up', attacks.cleanUp(SIZES))
    await awaitFreeMemory(small)
    await small.sendUnparsed(`creating ${target.name}`, target.create(attacks.KEY))
    return sizeOfTarget()
  }
  const fullSize = await create()
  assert.equal(fullSize === 0, target.shape === 'missing', `${target.name} is created`)
  const attack = async (requests: readonly attacks.Request[]): Promise<UnparsedReplies> => {
    const reply = await small.sendUnparsed(`${attacks.describe(requests)} against ${target.name}`, requests)
    const size = await sizeOfTarget()
    if (size < fullSize / 2 || size > fullSize * 2 || requests.length > 1 || requests[0]![0] === 'EVAL')
      await create()
    return reply
  }
  for (const row of attacks.attackedCommands().filter((one) => attacks.isAttackedWith(one, target))) {
    let isRepeated = false
    for (const request of attacks.attacksOn(row, target, SIZES)) {
      const reply = await attack([request])
      if (
        isRepeated ||
        reply.startsWithError ||
        !attacks.isWorthRepeating(request, target, reply.bytes, SIZES)
      )
        continue
      isRepeated = true
      for (const requests of attacks.repetitionsOf(row, request, SIZES)) await attack(requests)
    }
  }
}

test('no attack on any command kills a node, and all nodes restart afterwards', async (t) => {
  const small = await SmallMesh.start(t, 'single-primary')
  for (let i = 0; i < BALLAST_MB; i++) await small.call('SET', `ballast:${i}`, 'b'.repeat(MB))
  for (const target of attacks.targets(SIZES)) {
    await attackTarget(small, target)
    console.log(`${target.name}: ${small.watcher.describe()}`)
  }
  await small.restart()
  assert.equal((await small.call('STRLEN', 'ballast:0')).value, String(MB))
  t.diagnostic(`peaks: ${small.watcher.describe()}`)
})
