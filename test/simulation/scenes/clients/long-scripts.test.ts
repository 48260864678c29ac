/*
 * Tests how long a script that keeps making calls stays on the main thread of a primary. After a move to the worker thread,
 * each call costs two thread switches. The script's clock advances with each call, so the tests count calls instead of time.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { ScriptThread } from '../../../../src/redis/scripting/script.ts'
import { createClientFixture, type Directives } from '../../fixtures/client-fixture.ts'
import { runUntil } from '../../harness/data-helpers.ts'

const CALLS_PER_SECOND = 12_500
const SCRIPT = "for i = 1, tonumber(ARGV[1]) do redis.call('get', KEYS[1]) end return 1"

type Fixture = ReturnType<typeof createClientFixture>

/** Runs a script of this length through a replica. Returns after how many tenths of a second it left the main thread, if it did. */
function tenthsUntilMove({ at, mesh, primary, replica }: Fixture, seconds: number): number | undefined {
  const { ports, statistics } = mesh.nodes[primary]!.node.state
  const { monotonicUs } = ports
  const countBefore = statistics.commandsProcessed
  const elapsedUs = (): number => ((statistics.commandsProcessed - countBefore) * 1e6) / CALLS_PER_SECOND
  let tenths: number | undefined
  const thread: ScriptThread = {
    start(_job, events) {
      tenths = Math.floor(elapsedUs() / 1e5)
      mesh.world.at(mesh.world.nowMs, () => events.onEnd(Buffer.from(':1\r\n'), false))
    },
    interrupt() {},
  }
  Object.assign(ports.lua, { thread })
  Object.assign(ports, { monotonicUs: () => monotonicUs() + elapsedUs() })
  assert.equal(at(replica).call(['EVAL', SCRIPT, '1', 'key', String(seconds * CALLS_PER_SECOND)]), ':1')
  return tenths
}

function becomeIdle({ mesh }: Fixture): void {
  runUntil(mesh, 'all are idle', () => mesh.up.every(({ node }) => node.state.idleMode.isOn))
}

function keepWriting({ at, mesh, replica }: Fixture, seconds: number): void {
  const client = at(replica)
  for (let i = 0; i < 10 * seconds; i++, mesh.world.runFor(100)) assert.equal(client.call('SET k v'), '+OK')
}

for (const directives of [{}, { 'tls-cluster': 'yes' }] as Directives[]) {
  test(`a script of 2.8 s needs no thread switch, even on an idle mesh: ${JSON.stringify(directives)}`, () => {
    const fixture = createClientFixture(() => directives)
    becomeIdle(fixture)
    assert.equal(tenthsUntilMove(fixture, 2.8), undefined)
  })
}

test('a longer script moves after 3 s', () => {
  const fixture = createClientFixture()
  keepWriting(fixture, 2)
  assert.equal(tenthsUntilMove(fixture, 4), 30)
})

const RISKS: Readonly<Record<string, (fixture: Fixture) => void>> = {
  'UDP is blocked under load'(fixture) {
    fixture.mesh.world.setLinks({ areDatagramsBlocked: true })
    keepWriting(fixture, 3)
  },
  'UDP is blocked while the mesh is idle'(fixture) {
    becomeIdle(fixture)
    fixture.mesh.world.setLinks({ areDatagramsBlocked: true })
    fixture.mesh.world.runFor(60_000)
  },
  'the watchdog thread does not notify one peer'({ mesh, other, primary }) {
    mesh.nodes[primary]!.mesh.busy.hasWatchdogFor = (id) => id !== mesh.nodes[other]!.mesh.settings.id
  },
  'busy notices end after 2 s'({ at, primary }) {
    assert.equal(at(primary).call('CONFIG SET busy-timeout 2'), '+OK')
  },
}

for (const [name, apply] of Object.entries(RISKS)) {
  test(`a script moves after 0.8 s if ${name}`, () => {
    const fixture = createClientFixture()
    keepWriting(fixture, 2)
    apply(fixture)
    assert.equal(tenthsUntilMove(fixture, 2.8), 8)
  })
}
