/*
 * Tests the encoding of the setting that lists the nodes excluded from the placement.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  EXCLUDED_NODES_MAX,
  encodeExcludedNodes,
  isProcessExcluded,
} from '../../../../src/mesh/membership/excluded-nodes.ts'

test('the longest list fits in a setting, and does not apply to a restarted node', () => {
  const members = Array.from({ length: EXCLUDED_NODES_MAX }, (_, at) => ({ id: `node${at}`, generation: 1 }))
  const restarted = { id: 'node0', generation: 2 }
  const setting = encodeExcludedNodes(members)!
  assert.ok(setting.length <= 256)
  assert.ok(members.every((member) => isProcessExcluded(setting, member)))
  assert.equal(isProcessExcluded(setting, restarted), false)
  assert.equal(encodeExcludedNodes([...members, restarted]), undefined)
})
