import assert from 'node:assert/strict'
import test from 'node:test'
import { families } from '../../../../src/redis/commands/families.ts'
import { NodeHarness } from './node-harness.ts'

test('cached descriptions of all commands equal those requested by name, in both protocols', () => {
  const node = new NodeHarness()
  const names = families.flat().map(({ name }) => name)
  for (const protocol of ['2', '3']) {
    node.run('HELLO', protocol)
    for (const subcommand of ['INFO', 'DOCS']) {
      const expected = node.run('COMMAND', subcommand, ...names)
      node.session.writer.ok()
      assert.equal(node.run('COMMAND', subcommand), `+OK\r\n${expected}`)
      assert.equal(node.run('COMMAND', subcommand), expected)
    }
  }
})
