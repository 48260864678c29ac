/*
 * Tests peer authentication. Nodes use mesh-secret if set, otherwise a key derived from the password, otherwise no
 * authentication.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { findDirective } from '../../../src/config/directives.ts'
import { Config, loadConfig } from '../../../src/config/index.ts'
import { weaknessesOf } from '../../../src/config/weaknesses.ts'
import { edgeKeyLine, meshSecret, passwordNotice } from '../../../src/transport/secret.ts'
import { filesBelow, readText } from '../../support/repository.ts'

const SECRET = 'of this very test'

function configOf(values: Readonly<Record<string, string>>): Config {
  const config = new Config()
  for (const [name, text] of Object.entries(values))
    assert.equal(config.assign(findDirective(name)!, text, 'flag'), undefined)
  return config
}

test('the key is derived from mesh-secret regardless of the password, and allows remote nodes', () => {
  const made = meshSecret(configOf({ 'mesh-secret': SECRET, requirepass: 'x' }))
  assert.deepEqual(
    [made.keys.all, made.allowsRemotePeers],
    [meshSecret(configOf({ 'mesh-secret': SECRET })).keys.all, true],
  )
  assert.equal(passwordNotice(configOf({ 'mesh-secret': SECRET })), undefined)
})

test('without mesh-secret, the secret is derived from the password and allows only local nodes', () => {
  const made = meshSecret(configOf({ requirepass: 'hunter2' }))
  assert.equal(made.allowsRemotePeers, false)
  assert.deepEqual(meshSecret(configOf({ requirepass: 'hunter2' })).keys.all, made.keys.all)
  for (const other of [{ requirepass: 'hunter3' }, { requirepass: 'hunter2', 'mesh-name': 'other' }])
    assert.notEqual(meshSecret(configOf(other)).keys.first!.id, made.keys.first!.id)
  assert.match(
    passwordNotice(configOf({ requirepass: 'hunter2' }))!,
    /requirepass was changed for clients only/,
  )
})

test('without a secret or password, peers are unauthenticated, and setting a password later logs a warning', () => {
  const made = meshSecret(configOf({}))
  assert.deepEqual([made.keys.all, made.allowsRemotePeers], [[], false])
  assert.match(passwordNotice(configOf({}))!, /not the bus port/)
})

test('secret file lines are validated, and an edge key works only for an edge node', () => {
  const { keys } = meshSecret(configOf({ 'mesh-secret': SECRET }))
  const [shop, bank] = ['shop', 'a:bank'].map((user) => edgeKeyLine(keys.first!, user))
  const errorsOf = (text: string, ...argv: string[]): string =>
    loadConfig({
      argv: ['--mesh-secret-file', 'f', ...argv],
      environment: {},
      readFile: () => text,
    }).errors.join()
  const edge = ['--virtual-nodes', '0']
  assert.equal(errorsOf(`${SECRET}\r\n\r\n${SECRET}!\n`) + errorsOf(bank!, ...edge), '')
  assert.match(errorsOf(`${SECRET}\nshort`), /each line must have at least 16/)
  assert.match(errorsOf([1, 2, 3, 4, 5].map((at) => SECRET + at).join('\n')), /more than 4 lines/)
  assert.match(errorsOf(shop!), /is valid only on an edge node/)
  assert.match(errorsOf(shop!.slice(0, 40), ...edge), /edge key is malformed/)
  for (const other of [bank, SECRET]) assert.match(errorsOf(`${shop}\n${other}`, ...edge), /of one user/)
  assert.equal(meshSecret(configOf({ 'mesh-secret': bank! })).edgeUser, 'a:bank')
})

test('every example secret and password in the docs is flagged as publicly known', () => {
  const text = ['README.md', ...filesBelow('docs', '.md')].map(readText).join('\n')
  const shown = [...text.matchAll(/^(mesh-secret|requirepass|http-[a-z-]*token) ([\w-]+)$/gm)]
  for (const [, name, value] of [...shown, ['', 'mesh-secret', `${SECRET}\n5f0c7a1e94d2b86350ae17cf`]])
    assert.match(
      weaknessesOf(configOf({ [name!]: value! }))[0]?.text ?? value!,
      /copied from the documentation/,
    )
})
