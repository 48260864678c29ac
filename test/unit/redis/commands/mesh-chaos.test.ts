/*
 * MESH CHAOS: its permissions, the faults it sets, and that a refused command sets none.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Faults } from '../../../../src/transport/fault-injection.ts'
import { Harness, idOf, member, meshOf, plain } from './mesh-double.ts'

function createHarness() {
  const ports = { monotonicMs: () => 0, random: () => 0.5, after: () => {} }
  const faults = new Faults(ports)
  const nodes = [member('a'), member('b'), member('c')]
  const harness = new Harness({ 'enable-debug-command': 'yes' }, meshOf(nodes, [], { faults }))
  return { faults, harness }
}

const B = '10.0.0.2:17000'
const C = '10.0.0.3:17000'

test('MESH CHAOS is allowed if and only if DEBUG is', () => {
  const closed = new Harness({}, meshOf([member('a')], []))
  assert.match(closed.text('MESH CHAOS STATUS'), /^ERR MESH CHAOS command not allowed\. If the enable-debug-/)
  assert.match(closed.text('DEBUG SLEEP 0'), /^ERR DEBUG command not allowed\. If the enable-debug-/)
  assert.equal(createHarness().harness.text('MESH CHAOS CLEAR'), 'OK')
})

test('MESH CHAOS is refused on a standalone node', () => {
  const harness = new Harness({ 'enable-debug-command': 'yes' })
  assert.match(harness.text('MESH CHAOS CLEAR'), /^ERR this node is standalone/)
})

test('MESH CHAOS DROP and DELAY affect all nodes, or only the named ones', () => {
  const { faults, harness } = createHarness()
  assert.equal(harness.text('MESH CHAOS DROP 12.5'), 'OK')
  assert.equal(harness.text('mesh chaos delay 5 20 node-b'), 'OK')
  assert.deepEqual([faults.of(C).dropShare, faults.of(C).delayMsMax], [0.125, 0])
  assert.deepEqual([faults.of(B).dropShare, faults.of(B).delayMsMin, faults.of(B).delayMsMax], [0.125, 5, 20])
})

test('MESH CHAOS PARTITION, DEAFEN and MUTE cut nodes off by name or id, in both directions or one', () => {
  const { faults, harness } = createHarness()
  const cuts = (): boolean[] => [B, C].flatMap((at) => [faults.of(at).isCutIn, faults.of(at).isCutOut])
  assert.equal(harness.text(`MESH CHAOS PARTITION node-b ${idOf('c')}`), 'OK')
  assert.deepEqual(cuts(), [true, true, true, true])
  assert.equal(harness.text('MESH CHAOS CLEAR'), 'OK')
  assert.deepEqual([cuts(), faults.isOn], [[false, false, false, false], false])
  harness.run('MESH CHAOS DEAFEN node-b')
  harness.run('MESH CHAOS MUTE node-c')
  assert.deepEqual(cuts(), [true, false, false, true])
})

test('MESH CHAOS PAUSE stops the traffic with all nodes', () => {
  const { faults, harness } = createHarness()
  assert.equal(harness.text('MESH CHAOS PAUSE'), 'OK')
  assert.deepEqual([faults.of(B).isCutIn, faults.of(C).isCutOut], [true, true])
})

test('MESH CHAOS STATUS returns the faults that are set', () => {
  const { harness } = createHarness()
  harness.run('MESH CHAOS DELAY 5 20')
  harness.run('MESH CHAOS MUTE node-c')
  const rest = ['receives', 'yes', 'sends'] as const
  assert.deepEqual(plain(harness.run('MESH CHAOS STATUS')), [
    ...['on', 'yes', 'stalls', 0, 'connections-broken', 0, 'writes-held', 0, 'faults'],
    [
      ['node', '*', 'drop-percent', '0', 'delay-ms', '5-20', ...rest, 'yes'],
      ['node', 'node-c', 'drop-percent', '0', 'delay-ms', '5-20', ...rest, 'no'],
    ],
  ])
})

test('a refused MESH CHAOS changes nothing', () => {
  const { faults, harness } = createHarness()
  const misused = ['BOGUS', 'DROP', 'DELAY 5', 'PARTITION', 'PAUSE 5', 'CLEAR node-b']
  for (const args of misused)
    assert.match(harness.text(`MESH CHAOS ${args}`), /^ERR unknown subcommand or wrong number/, args)
  for (const bad of ['-1', '101', 'x', '1e1'])
    assert.match(harness.text(`MESH CHAOS DROP ${bad}`), /^ERR percent must be/, bad)
  for (const bad of ['5 4', '0 600001', 'x 1'])
    assert.match(harness.text(`MESH CHAOS DELAY ${bad}`), /^ERR delays must be/, bad)
  assert.equal(harness.text('MESH CHAOS PARTITION node-b node-z'), 'ERR Unknown node node-z')
  assert.equal(harness.text('MESH CHAOS PARTITION node-a'), 'ERR Unknown node node-a', 'not from itself')
  assert.equal(faults.isOn, false)
})

test('MESH HELP describes CHAOS', () => {
  const help = String(plain(createHarness().harness.run('MESH HELP')))
  for (const word of ['DROP', 'DELAY', 'PARTITION', 'PAUSE', 'CLEAR', 'STATUS'])
    assert.match(help, new RegExp(`CHAOS.*\\b${word}\\b`))
})
