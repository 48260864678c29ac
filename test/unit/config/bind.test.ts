import assert from 'node:assert/strict'
import test from 'node:test'
import { bindHosts, specificHost } from '../../../src/config/bind.ts'

test('bind determines the listen addresses and the address that identifies the node', () => {
  const cases: [bind: string, hosts: string, specific?: string][] = [
    ['* -::*', '0.0.0.0'],
    ['-::*', '::'],
    ['* ::*', '::'],
    ['127.0.0.1 -::1', '127.0.0.1 ::1', '127.0.0.1'],
    ['0.0.0.0 -::1', '0.0.0.0 ::1'],
    ['0.0.0.0 -fd00::2', '0.0.0.0 fd00::2'],
    ['::* -::1', '::'],
    ['* -10.9.9.9', '0.0.0.0'],
    ['127.0.0.1 -*', '127.0.0.1', '127.0.0.1'],
    ['-::1 127.0.0.1', '127.0.0.1 ::1', '127.0.0.1'],
    ['::1', '::1', '::1'],
  ]
  for (const [bind, hosts, specific] of cases) {
    assert.equal(bindHosts(bind.split(' ')).join(' '), hosts, bind)
    assert.equal(specificHost(bind.split(' ')), specific, bind)
    assert.equal(specificHost(hosts.split(' ')), specific, `${bind}, once resolved`)
  }
})
