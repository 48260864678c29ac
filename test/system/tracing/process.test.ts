/*
 * Tests tracing in `hypercache start`: the SDK is loaded before the node, and with tracing off not even the API is
 * loaded.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { readText } from '../../support/repository.ts'

const PRELOAD = fileURLToPath(new URL('preloaded-sdk.cjs', import.meta.url))

/** The output of a node that serves one SET and stops. */
async function outputOf(tracing: string, WITH_SDK: string): Promise<string> {
  const args = [
    '--require',
    PRELOAD,
    // The package has the API inlined, so only the sources show whether it is loaded.
    ...(WITH_SDK === 'yes' ? nodeCommand() : nodeCommand(false)),
    'start',
    '--tracing',
    tracing,
    '--tracing-sample-every',
    '1',
  ]
  const server = await ChildServer.start('node', process.execPath, (port) => [...args, '--port', `${port}`], {
    ...process.env,
    WITH_SDK,
  })
  try {
    const client = await server.connect()
    assert.equal((await client.call('SET', 'k', 'v')).value, 'OK')
    client.destroy()
  } finally {
    assert.equal(await server.stop(), 0)
  }
  await eventually('the last line has arrived', () => server.output.includes('API loaded'))
  return server.output
}

test('a node exports its last spans before it exits', async () => {
  const output = await outputOf('yes', 'yes')
  assert.match(output, /exported Set/)
  assert.doesNotMatch(output, /no OpenTelemetry SDK/)
})

test('with tracing on and no SDK, a node logs this and still serves', async () => {
  assert.match(await outputOf('yes', 'no'), /no OpenTelemetry SDK.*API loaded: true/s)
})

test('with tracing off, OpenTelemetry is not loaded', async () => {
  assert.match(await outputOf('no', 'no'), /API loaded: false/)
})

test('the documentation shows the startup file from the examples', () => {
  assert.ok(readText('docs/operations/tracing.md').includes(readText('examples/monitoring/tracing.mjs')))
})
