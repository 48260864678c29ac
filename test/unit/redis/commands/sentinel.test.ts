/*
 * The replies of a node to clients that use it as a Redis Sentinel.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { HEALTHY } from '../../../../src/redis/session/mesh-interface.ts'
import { Harness, member, meshOf, plain } from './mesh-double.ts'

function fieldsOf(flat: unknown): Record<string, unknown> {
  const args = flat as unknown[]
  return Object.fromEntries(args.flatMap((name, i) => (i % 2 === 0 ? [[name, args[i + 1]]] : [])))
}

test('a node returns itself as the primary, for any master name', () => {
  const harness = new Harness({}, meshOf([member('a'), member('b', { port: 7001 })], []))
  assert.deepEqual(plain(harness.run('SENTINEL get-master-addr-by-name mymaster')), ['10.0.0.1', '7000'])
  const { flags, ip, name, port } = fieldsOf(plain(harness.run('SENTINEL MASTER other')))
  assert.deepEqual([name, ip, port, flags], ['other', '10.0.0.1', '7000', 'master'])
})

test('a leaving node returns a node that stays', () => {
  const nodes = [member('a'), member('b', { status: 'leaving' }), member('c', { port: 7002 })]
  const harness = new Harness(
    {},
    meshOf(nodes, [], { health: { ...HEALTHY, isReady: false, isDraining: true } }),
  )
  assert.deepEqual(plain(harness.run('SENTINEL GET-MASTER-ADDR-BY-NAME x')), ['10.0.0.3', '7002'])
})

const NOT_SERVING = { health: { ...HEALTHY, isServing: false, isReady: false } }

test('a node that does not serve returns a peer that is ready', () => {
  const nodes = [member('a'), member('b', { isReady: false }), member('c', { port: 7002 })]
  const harness = new Harness({}, meshOf(nodes, [], NOT_SERVING))
  assert.deepEqual(plain(harness.run('SENTINEL GET-MASTER-ADDR-BY-NAME x')), ['10.0.0.3', '7002'])
})

test('without a ready peer, a node that does not serve returns no master', () => {
  const harness = new Harness({}, meshOf([member('a'), member('b', { isReady: false })], [], NOT_SERVING))
  assert.match(harness.run('SENTINEL GET-MASTER-ADDR-BY-NAME x').type, /^nil/)
  assert.equal(fieldsOf(plain(harness.run('SENTINEL MASTER x'))).flags, 's_down,master,disconnected')
  assert.match(String(harness.run('SENTINEL REPLICAS x').value), /^MASTERDOWN /)
})

test('the other nodes are listed as sentinels, with a flag if they have failed, and there are no replicas', () => {
  const harness = new Harness({}, meshOf([member('a'), member('b'), member('c', { health: 'failed' })], []))
  const listed = (plain(harness.run('SENTINEL SENTINELS x')) as unknown[]).map(fieldsOf)
  assert.deepEqual(
    listed.map(({ flags, ip }) => [ip, flags]),
    [
      ['10.0.0.2', 'sentinel'],
      ['10.0.0.3', 's_down,sentinel,disconnected'],
    ],
  )
  for (const word of ['REPLICAS', 'SLAVES']) assert.deepEqual(plain(harness.run(`SENTINEL ${word} x`)), [])
})

function modeAfter(lines: readonly string[], settings: Record<string, string> = {}): string | undefined {
  const harness = new Harness(settings, meshOf([member('a')], []))
  for (const line of lines) harness.run(line)
  return /redis_mode:(\w+)/.exec(harness.text('INFO server'))?.[1]
}

test('only a connection that opens with SENTINEL MASTERS is told that the node is a sentinel', () => {
  const masters = 'SENTINEL MASTERS'
  assert.equal(modeAfter([masters]), 'sentinel')
  assert.equal(modeAfter(['AUTH default x', 'HELLO 3', masters, 'PING', masters]), 'sentinel')
  assert.equal(modeAfter([masters], { 'cluster-enabled': 'yes' }), 'sentinel')
  for (const first of ['CLIENT ID', 'CONFIG GET databases', 'NO-SUCH-COMMAND'])
    assert.equal(modeAfter(['HELLO 3', first, masters]), 'standalone', first)
  assert.equal(modeAfter(['SENTINEL MASTER x']), 'standalone')
  assert.equal(modeAfter([masters, 'RESET']), 'standalone')
  assert.equal(modeAfter([masters], { 'sentinel-master-names': '' }), 'standalone')
})

test('such a connection gets all nodes as replicas, and they learn that they have Sentinel clients', () => {
  const nodes = [member('a'), member('b'), member('c', { health: 'failed' })]
  const named = new Set<string>()
  const harness = new Harness({}, meshOf(nodes, [], { onNamedMaster: (id) => void named.add(id) }))
  harness.run('SENTINEL MASTERS')
  const listed = (plain(harness.run('SENTINEL REPLICAS x')) as unknown[]).map(fieldsOf)
  assert.deepEqual(
    listed.map(({ flags, ip }) => [ip, flags]),
    [
      ['10.0.0.1', 'slave'],
      ['10.0.0.2', 'slave'],
      ['10.0.0.3', 's_down,slave,disconnected'],
    ],
  )
  assert.deepEqual(named, new Set(nodes.map(({ id }) => id)))
})
