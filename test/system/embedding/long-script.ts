/*
 * Checks that a script sent through a replica can run longer than the forwarded request timeout.
 */
import assert from 'node:assert/strict'
import { connect } from '../../../resp/index.ts'
import type { EmbeddedNode } from '../../../src/index.ts'
import { untilBusyReplies } from '../process/long-scripts.ts'
import { byRank } from './ranks.ts'

export async function assertLongScriptIsAwaited(nodes: readonly EmbeddedNode[]): Promise<void> {
  const [primary, replica] = await byRank(nodes)
  const caller = await connect({ ...replica, deadlineMs: 0 })
  const other = await connect({ ...primary, deadlineMs: 0 })
  let hasEnded = false
  const script = caller.pipeline([['EVAL', untilBusyReplies(1), '0']]).catch(String)
  void script.then(() => (hasEnded = true))
  // The first -BUSY arrives after 5 s and ends the script. If the script has failed, none ever arrives.
  // A read would not do: it may still need votes when the script starts, and then waits for the script to end.
  while (!hasEnded && !String(await other.pipeline([['PING']])).includes('BUSY'));
  assert.deepEqual(await script, [null])
  await Promise.all([caller.close(), other.close()])
}
