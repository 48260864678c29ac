/*
 * Which commands another node may forward: requests with keys, and no command that administers this node. Anyone who
 * reaches the bus port of a mesh without a secret can send such frames.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { requestBody } from '../../../../src/mesh/routing/forwarding/forward-codec.ts'
import { Forwarded } from '../../../../src/mesh/routing/forwarding/forwarded-requests.ts'
import { RequestWriter } from '../../../../src/mesh/routing/forwarding/request-writer.ts'
import { TRANSACTION } from '../../../../src/mesh/routing/internal-commands/internal-commands.ts'
import { ADMIN, NO_AUTH } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import type { HarnessNode } from './harness-node.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const NOT_FOR_PEERS = '-ERR this command is only for clients of this node, not for other nodes\r\n'
const KEY = keyOf(0, 'key')

/** The reply to one request in a frame of the verb `forward`. */
function forward(harnessNode: HarnessNode, args: readonly string[]): string {
  const { host } = harnessNode.routing.forwardProtocol
  const body = requestBody(0, 0, rawOf(args))
  let reply = ''
  new Forwarded(host, 0, (bytes, length) => {
    reply = bytes!.toString('latin1', 8, length)
  })
    .begin(harnessNode.id, body)
    .run()
  harnessNode.mesh.loop.flush()
  return reply
}

function rawOf(args: readonly string[]): Buffer {
  const writer = new RequestWriter().begin(args.length)
  for (const word of args) writer.text(word)
  return writer.end()
}

/** Builds a request with the minimum number of arguments for the command. */
function requestOf(spec: CommandSpec): string[] {
  const args = spec.fullName.split('|')
  return [...args, ...new Array<string>(Math.max(0, Math.abs(spec.arity) - args.length)).fill('1')]
}

/** These have the `admin` flag, but must run on another node: that of their key, or the one that changes the users. */
const SENT_TO_PRIMARY = /^(?:pfdebug|acl\|(?:setuser|deluser|getuser|list|users|dryrun))$/

function specsOf(harness: MeshHarness): readonly CommandSpec[] {
  const rows = harness.nodes[0]!.node.table.byNumber
  return rows.filter(
    ({ fullName, run, serve }) =>
      !SENT_TO_PRIMARY.test(fullName) && (run !== undefined || serve !== undefined),
  )
}

test('forwarded administrative and connection commands are refused', () => {
  const harness = new MeshHarness(1)
  const refused = specsOf(harness).filter((spec) => !spec.isForwardable)
  for (const spec of refused)
    assert.equal(forward(harness.nodes[0]!, requestOf(spec)), NOT_FOR_PEERS, spec.fullName)
  const names = new Set(refused.map(({ fullName }) => fullName))
  for (const spec of specsOf(harness)) {
    if ((spec.flags & (ADMIN | NO_AUTH)) !== 0) assert.ok(names.has(spec.fullName), spec.fullName)
  }
  for (const name of ['config|set', 'shutdown', 'client|kill', 'monitor', 'subscribe', 'ssubscribe', 'debug'])
    assert.ok(names.has(name), name)
})

test('such commands are also refused in a forwarded transaction', () => {
  const harness = new MeshHarness(1)
  const [node] = harness.nodes
  for (const spec of specsOf(harness).filter(({ flags }) => (flags & ADMIN) !== 0)) {
    const queue = Buffer.concat([rawOf(['SET', KEY, spec.fullName]), rawOf(requestOf(spec))])
    const reply = forward(node!, [TRANSACTION, queue.toString('latin1')])
    assert.match(reply, /^-EXECABORT /, spec.fullName)
  }
  assert.equal(node!.client().request(`EXISTS ${KEY}`), ':0\r\n')
})

test('forwarded requests with keys run, alone and in a transaction', () => {
  const [node] = new MeshHarness(1).nodes
  assert.equal(forward(node!, ['SET', KEY, '1']), '+OK\r\n')
  assert.equal(forward(node!, [TRANSACTION, rawOf(['INCR', KEY]).toString('latin1')]), '*1\r\n:2\r\n')
})

test('an administrative command in a transaction runs on the coordinator', () => {
  const [here, there] = new MeshHarness(3).nodes
  const queue = ['MULTI', `SET ${KEY} 1`, 'CONFIG GET port', 'EXEC', `EXISTS ${KEY}`]
  assert.match(here!.client().request(...queue), /\*2\r\n\+OK\r\n\*2\r\n.*:1\r\n$/s)
  assert.match(
    there!.client().request('MULTI', `SET ${KEY} 2`, 'CONFIG GET port', 'EXEC', `GET ${KEY}`),
    /\*2\r\n\+OK\r\n\*2\r\n\$4\r\nport\r\n.*\$1\r\n2\r\n$/s,
  )
})

test('internal commands that no coordinator sends are refused, and change nothing', () => {
  const node = new MeshHarness(1).nodes[0]!
  forward(node, ['SET', KEY, '1'])
  for (const args of [['EXEC'], ['DISCARD'], ['WATCH', KEY]]) {
    const queue = Buffer.concat([rawOf(args), rawOf(['INCR', KEY])])
    assert.match(forward(node, [TRANSACTION, queue.toString('latin1')]), /^-EXECABORT /)
  }
  assert.equal(forward(node, ['GET', KEY]), '$1\r\n1\r\n')
})
