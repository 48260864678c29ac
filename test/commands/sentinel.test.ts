/*
 * The replies of a node to clients that use it as a Redis Sentinel.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { member, meshOf, plain, Stage } from './mesh-double.ts'

function fieldsOf(flat: unknown): Record<string, unknown> {
  const words = flat as unknown[]
  return Object.fromEntries(words.flatMap((name, i) => (i % 2 === 0 ? [[name, words[i + 1]]] : [])))
}

test('a node returns itself as the primary, for any master name', () => {
  const stage = new Stage({}, meshOf([member('a'), member('b', { port: 7001 })], []))
  assert.deepEqual(plain(stage.say('SENTINEL get-master-addr-by-name mymaster')), ['10.0.0.1', '7000'])
  const { flags, ip, name, port } = fieldsOf(plain(stage.say('SENTINEL MASTER other')))
  assert.deepEqual([name, ip, port, flags], ['other', '10.0.0.1', '7000', 'master'])
})

test('a leaving node returns a node that stays', () => {
  const nodes = [member('a'), member('b', { status: 'leaving' }), member('c', { port: 7002 })]
  const stage = new Stage({}, meshOf(nodes, []))
  stage.node.state.handoff.begin()
  assert.deepEqual(plain(stage.say('SENTINEL GET-MASTER-ADDR-BY-NAME x')), ['10.0.0.3', '7002'])
})

test('the other nodes are listed as sentinels, with a flag if they have failed, and there are no replicas', () => {
  const stage = new Stage({}, meshOf([member('a'), member('b'), member('c', { health: 'failed' })], []))
  const listed = (plain(stage.say('SENTINEL SENTINELS x')) as unknown[]).map(fieldsOf)
  assert.deepEqual(
    listed.map(({ flags, ip }) => [ip, flags]),
    [
      ['10.0.0.2', 'sentinel'],
      ['10.0.0.3', 's_down,sentinel,disconnected'],
    ],
  )
  for (const word of ['REPLICAS', 'SLAVES']) assert.deepEqual(plain(stage.say(`SENTINEL ${word} x`)), [])
})
