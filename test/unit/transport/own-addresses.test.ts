import assert from 'node:assert/strict'
import test from 'node:test'
import { canonicalAddress } from '../../../src/transport/own-addresses.ts'

function isSelf(seed: string, host: string, bindHosts = [host]): boolean {
  const self = { host, busPort: 16379, bindHosts }
  return canonicalAddress(seed, self) === canonicalAddress(`${host}:16379`, self)
}

test('a seed at another address of this machine is another node if this one does not listen there', () => {
  assert.ok(!isSelf('127.0.0.3:16379', '127.0.0.2'))
  assert.ok(!isSelf('127.0.0.1:16379', '127.0.0.2'))
  assert.ok(isSelf('127.0.0.3:16379', '127.0.0.2', ['127.0.0.2', '127.0.0.3']))
  assert.ok(isSelf('127.0.0.3:16379', '127.0.0.2', ['0.0.0.0']))
  assert.ok(!isSelf('127.0.0.2:16380', '127.0.0.2'))
})

test("a node recognizes itself in the addresses of localhost and of its machine's name", () => {
  assert.ok(isSelf('[::1]:16379', '127.0.0.1'))
  // Debian resolves the machine's own name to 127.0.1.1.
  assert.ok(isSelf('127.0.1.1:16379', '192.0.2.1'))
})
