/*
 * How nodes authenticate to each other: with the mesh-secret, else with a key derived from the password, else not at
 * all.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { findDirective } from '../../src/config/directives.ts'
import { Config } from '../../src/config/index.ts'
import { meshSecret, passwordNotice } from '../../src/mesh/secret.ts'

const SECRET = 'of this very test'

function configOf(values: Readonly<Record<string, string>>): Config {
  const config = new Config()
  for (const [name, text] of Object.entries(values))
    assert.equal(config.assign(findDirective(name)!, text, 'flag'), undefined)
  return config
}

test('the key comes from the mesh-secret, whatever the password, and allows nodes of other machines', () => {
  const made = meshSecret(configOf({ 'mesh-secret': SECRET, requirepass: 'x' }))
  assert.deepEqual(
    [made.keys.all, made.isForOtherMachines],
    [meshSecret(configOf({ 'mesh-secret': SECRET })).keys.all, true],
  )
  assert.equal(passwordNotice(made), undefined)
})

test('without a mesh-secret a secret is derived from the password, for nodes of this machine only', () => {
  const made = meshSecret(configOf({ requirepass: 'hunter2' }))
  assert.equal(made.isForOtherMachines, false)
  assert.deepEqual(meshSecret(configOf({ requirepass: 'hunter2' })).keys.all, made.keys.all)
  for (const other of [{ requirepass: 'hunter3' }, { requirepass: 'hunter2', 'mesh-name': 'other' }])
    assert.notEqual(meshSecret(configOf(other)).keys.first!.id, made.keys.first!.id)
  assert.match(passwordNotice(made)!, /requirepass was changed for clients only/)
})

test('without either there is no authentication between nodes, and a password set later gives a warning', () => {
  const made = meshSecret(configOf({}))
  assert.deepEqual([made.keys.all, made.isForOtherMachines], [[], false])
  assert.match(passwordNotice(made)!, /not the bus port/)
})
