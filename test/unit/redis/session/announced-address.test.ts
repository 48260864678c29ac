/*
 * Tests the node address that is announced to clients.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { loadConfig } from '../../../../src/config/index.ts'
import { decodeNodeMeta, encodeNodeMeta } from '../../../../src/mesh/membership/peer-status.ts'
import { meshSettings } from '../../../../src/mesh/membership/settings.ts'
import {
  ALL_IPV4,
  ALL_IPV6,
  hostOf,
  listensOnAllOf,
} from '../../../../src/redis/session/announced-address.ts'
import { SessionHarness } from './session-harness.ts'

function announcedTo(localAddress: string, host: string, listensOnAll: number): string {
  const client = new SessionHarness().client()
  client.connection.localAddress = localAddress
  return hostOf({ host, listensOnAll }, client.session)
}

test('nodes on the same machine that listen on all addresses are announced with the address that the client used', () => {
  assert.equal(announcedTo('127.0.0.1:7000', '10.0.0.1', ALL_IPV4), '127.0.0.1')
  assert.equal(announcedTo('100.64.0.9:7000', '10.0.0.1', ALL_IPV4), '100.64.0.9')
  assert.equal(announcedTo('[::ffff:10.0.0.7]:7000', '10.0.0.1', ALL_IPV4), '10.0.0.7')
  assert.equal(announcedTo('[fd00::1]:7000', '10.0.0.1', ALL_IPV4 | ALL_IPV6), 'fd00::1')
})

test('a node is announced with its own address if it is not reachable at the address the client used', () => {
  assert.equal(
    announcedTo('127.0.0.1:7000', '10.0.0.2', 0),
    '10.0.0.2',
    'it is elsewhere, or was given an address',
  )
  assert.equal(announcedTo('[fd00::1]:7000', '10.0.0.1', ALL_IPV4), '10.0.0.1', 'it does not listen on IPv6')
  assert.equal(announcedTo('[fe80::1%eth0]:7000', '10.0.0.1', ALL_IPV4 | ALL_IPV6), '10.0.0.1')
})

function settingsOf(...argv: readonly string[]) {
  const { config, errors } = loadConfig({ argv, environment: {}, readFile: () => '' })
  assert.deepEqual(errors, [])
  return meshSettings(config, 'a'.repeat(40), 7000, '10.0.0.1', ['0.0.0.0'])
}

test('cluster-announce-ip and its ports take precedence over advertise for clients, and replace a missing advertise for nodes', () => {
  const plain = settingsOf()
  assert.deepEqual([plain.host, plain.announcedBusPort], ['10.0.0.1', 17000])
  assert.deepEqual(plain.client, {
    host: '10.0.0.1',
    hostname: '',
    port: 0,
    tlsPort: 0,
    listensOnAll: ALL_IPV4,
  })
  const args = ['--cluster-announce-ip', '192.0.2.1', '--cluster-announce-port', '7001']
  const mapped = settingsOf(...args, '--cluster-announce-bus-port', '17001')
  assert.deepEqual([mapped.host, mapped.busPort, mapped.announcedBusPort], ['192.0.2.1', 17000, 17001])
  assert.deepEqual(mapped.client, {
    host: '192.0.2.1',
    hostname: '',
    port: 7001,
    tlsPort: 0,
    listensOnAll: 0,
  })
  const both = settingsOf(...args, '--advertise', 'node-1', '--cluster-announce-hostname', 'a.example')
  assert.equal(both.host, 'node-1')
  assert.deepEqual(both.client, {
    host: '192.0.2.1',
    hostname: 'a.example',
    port: 7001,
    tlsPort: 0,
    listensOnAll: 0,
  })
  assert.equal(settingsOf('--advertise', 'a.example').client.hostname, 'a.example')
})

test('nodes exchange these addresses in a short form', () => {
  const nodeMeta = { clientPort: 7001, httpPort: 9000, hasCaughtUp: true, host: '10.0.0.1', name: 'node-1' }
  assert.equal(String(encodeNodeMeta(nodeMeta)), '[1,7001,9000,1,"10.0.0.1","node-1",""]')
  const full = {
    ...nodeMeta,
    isSeedless: true,
    listensOnAll: listensOnAllOf(['::']),
    hostname: 'a.example',
  }
  assert.deepEqual(
    { ...decodeNodeMeta(encodeNodeMeta(full)), marks: undefined },
    { ...full, marks: undefined },
  )
})
