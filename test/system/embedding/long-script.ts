/*
 * Checks that a script sent through a replica can run longer than the forwarded request timeout.
 */
import assert from 'node:assert/strict'
import { connect } from '../../../resp/index.ts'
import type { EmbeddedNode } from '../../../src/index.ts'
import { untilBusyReplies } from '../process/long-scripts.ts'

export async function assertLongScriptIsAwaited(nodes: readonly EmbeddedNode[]): Promise<void> {
  const roles = await Promise.all(nodes.map(async (node) => (await fetch(`${node.httpUrl}/primaryz`)).ok))
  const caller = await connect({ ...nodes[roles.indexOf(false)]!, deadlineMs: 0 })
  const other = await connect({ ...nodes[roles.indexOf(true)]!, deadlineMs: 0 })
  let hasEnded = false
  const script = caller.pipeline([['EVAL', untilBusyReplies(1), '0']]).catch(String)
  void script.then(() => (hasEnded = true))
  // The first -BUSY arrives after 5 s and ends the script. If the script has failed, none ever arrives.
  while (!hasEnded && !String(await other.pipeline([['GET', 'k']])).includes('BUSY'));
  assert.deepEqual(await script, [null])
  await Promise.all([caller.close(), other.close()])
}
