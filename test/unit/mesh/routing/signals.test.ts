// A script that has run is not sent again, whatever error it replies with.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { NOT_PRIMARY, STALE } from '../../../../src/mesh/routing/forwarding/refusals.ts'
import { NO_SCRIPT } from '../../../../src/redis/commands/scripting/script-lookup.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const SCRIPT = "redis.call('incr',KEYS[1])return(redis.error_reply(ARGV[1]))"
const KEY = keyOf(1, 'key')

for (const error of [NOT_PRIMARY, String(STALE).slice(1, -2), NO_SCRIPT])
  test(`a script error cannot spoof a routing signal from the primary: ${error.split(' ')[0]}`, () => {
    const harness = new MeshHarness(3)
    const [sha] = harness.nodes.map(
      (node) => node.client().request(`SCRIPT LOAD ${SCRIPT}`).split('\r\n')[1]!,
    )
    const client = harness.nodes[0]!.client()
    harness.nodes[0]!.turn(client.session, Args.from('EVALSHA', sha!, '1', KEY, error))
    assert.equal(client.request(), `-${error}\r\n`)
    assert.equal(client.request(`GET ${KEY}`), '$1\r\n1\r\n')
  })
