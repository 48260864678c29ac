/*
 * Checks the packet delay itself. Without it, the tests of distant nodes would pass and prove nothing.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import test from 'node:test'
import { distantNamespacesFor } from './namespaces.ts'

/** Prints the error code and the duration of a connection attempt to a closed port, which takes one round trip. */
const PROBE = `
  const startMs = performance.now()
  net.connect(1, process.argv[1]).on('error', ({ code }) => console.log(code, String(performance.now() - startMs)))`

function roundTripMs(command: string, argv: readonly string[]): number {
  const [code, elapsedMs] = execFileSync(command, argv, { encoding: 'utf8', timeout: 30_000 }).split(' ')
  assert.equal(code, 'ECONNREFUSED')
  return Number(elapsedMs)
}

test('a round trip takes at least the difference between two positions', async (context) => {
  const network = await distantNamespacesFor(context, [0, 200], 300)
  if (network === undefined) return
  context.after(() => network.remove())
  const probe = ['-e', PROBE, network.place(0).host]
  assert.ok(roundTripMs(...network.place(1).launch(process.execPath, probe)) >= 200)
  assert.ok(roundTripMs(process.execPath, probe) >= 300)
})
