// Tests that a small request cannot make any node build a reply too large for its memory.

import assert from 'node:assert/strict'
import test from 'node:test'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const KEY = keyOf(1, 'key')
const VALUE = 'v'.repeat(100_000)
const TOO_LONG = '-ERR the reply would be longer than proto-max-reply-len allows\r\n'

/** A client of a node that is not the primary of KEY. */
function setup(directive = 'proto-max-reply-len 1mb') {
  const mesh = new MeshHarness(3)
  const configure = (args: string): void => {
    for (const node of mesh.nodes) assert.equal(node.client().request(`CONFIG SET ${args}`), '+OK\r\n')
  }
  configure(directive)
  const client = mesh.nodes[0]!.client()
  /** Truncates the reply, so that a failure does not print megabytes. */
  const send = (line: string): string => client.request(line).slice(0, 100)
  return { client, configure, mesh, say: send }
}

test('SORT is stopped at the limit: at its primary, in the scratch store, and before it stores', () => {
  const { say: send } = setup('proto-max-reply-len 1mb request-memory-limit 1mb')
  send(`RPUSH {${KEY}} ${VALUE}`)
  const gets = ' GET #'.repeat(100)
  for (const args of [gets, ` GET x*${gets}`])
    assert.equal(send(`SORT {${KEY}} BY nosort${args}`), TOO_LONG, args.replace(gets, ' ...'))
  assert.match(send(`SORT {${KEY}} BY nosort${gets} STORE {${KEY}}to`), /^-ERR .* request-memory-limit/)
  assert.equal(send(`SORT_RO {${KEY}} BY nosort GET x*${gets}`), TOO_LONG)
  assert.equal(send(`SORT {${KEY}} BY nosort GET # GET {${KEY}}* STORE {${KEY}}to`), ':2\r\n')
})

test('the names of the keys that SORT fetches are limited in bytes', () => {
  const { say: send } = setup()
  send(`RPUSH ${KEY} ${VALUE}`)
  const gets = Array.from({ length: 400 }, (_, i) => `GET ${i}*`).join(' ')
  assert.match(send(`SORT_RO ${KEY} BY nosort ${gets}`), /^-ERR too many keys to be fetched/)
})

test('XCLAIM and XREADGROUP stop delivering at the limit, and the rest comes with the next request', () => {
  const { client, say: send } = setup()
  const entriesOf = (line: string): number => client.request(line).split(VALUE).length - 1
  send(`XGROUP CREATE ${KEY} g 0 MKSTREAM`)
  for (let i = 1; i <= 15; i++) send(`XADD ${KEY} ${i}-1 f ${VALUE}`)
  const fresh = `XREADGROUP GROUP g c STREAMS ${KEY} >`
  assert.deepEqual([entriesOf(fresh), entriesOf(fresh)], [11, 4])
  assert.equal(entriesOf(`XREADGROUP GROUP g c STREAMS${` ${KEY}`.repeat(20)}${' 14'.repeat(20)}`), 11)
  assert.equal(entriesOf(`XCLAIM ${KEY} g c 0${' 1-1'.repeat(100)}`), 11)
})

test('a new consumer is refused when memory is full, but an existing one can continue', () => {
  const { configure, say: send } = setup()
  send(`XGROUP CREATE ${KEY} g 0 MKSTREAM`)
  send(`XADD ${KEY} 1-1 f v`)
  send(`XREADGROUP GROUP g known STREAMS ${KEY} >`)
  configure('maxmemory 1')
  const requests = (name: string): string[] => [
    `XREADGROUP GROUP g ${name} STREAMS ${KEY} 0`,
    `XREADGROUP GROUP g ${name} STREAMS ${KEY} >`,
    `XCLAIM ${KEY} g ${name} 0 1-1`,
    `XAUTOCLAIM ${KEY} g ${name} 0 0`,
  ]
  for (const line of requests('new')) assert.match(send(line), /^-OOM /, line)
  for (const line of requests('known')) assert.match(send(line), /^\*/, line)
})

test('the limit counts neither the replies of other clients in the same frame nor an estimate', () => {
  const { client, mesh, say: send } = setup()
  send(`SET ${KEY} ${VALUE}`)
  const clients = Array.from({ length: 100 }, () => mesh.nodes[0]!.client())
  for (const one of clients) one.send(`GET ${KEY}`)
  mesh.settle(() => clients.every(({ hasReply }) => hasReply))
  assert.deepEqual(new Set(clients.map((one) => one.read().slice(0, 7))), new Set(['$100000']))
  assert.match(client.request(`MGET ${KEY}${` {${KEY}}none`.repeat(100)}`), /^\*101\r\n/)
})

test('maxmemory alone limits replies and the LCS table, but a single value can always be read', () => {
  const mesh = new MeshHarness(1)
  const client = mesh.nodes[0]!.client()
  const send = (line: string): string => client.request(line).slice(0, 100)
  for (const line of ['SETRANGE long 17000000 x', 'SETRANGE short 4000 x', 'CONFIG SET maxmemory 1'])
    send(line)
  assert.equal(send(`MGET${' long'.repeat(4)}`), TOO_LONG)
  assert.match(send('GET long'), /^\$17000001\r\n/)
  assert.match(send('LCS short short LEN'), /^-ERR Insufficient memory/)
})

test('the primary caps a reply for an HTTP client at the response size limit', () => {
  const { client, say: send } = setup('maxmemory 0')
  send(`SET ${KEY} ${VALUE}`)
  client.session.isHttp = true
  assert.match(send(`MGET${` ${KEY}`.repeat(1500)}`), /^-ERR max response size exceeded \(33554432 bytes\)/)
})

test('values that are too large to be gathered do not leave their primary', () => {
  const mesh = new MeshHarness(2, 1)
  const [near, far] = [0, 1].map((number) => keyOf(number, 'key', 2))
  const client = mesh.nodes[0]!.client()
  client.request(`SETRANGE {${far}}1 34000000 x`, `SETRANGE {${far}}2 34000000 x`)
  assert.match(client.request(`SUNION ${near} {${far}}1 {${far}}2`), /^-ERR the values are too large/)
  assert.equal(mesh.nodes[0]!.forwards.fetcher.counters.fetched, 0)
})
