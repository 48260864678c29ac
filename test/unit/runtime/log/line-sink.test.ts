// Tests log line buffering while the output is blocked.

import assert from 'node:assert/strict'
import test from 'node:test'
import { LineSink, lostLinesText, QUEUED_BYTES_MAX } from '../../../../src/runtime/log/line-sink.ts'

class Output {
  text = ''
  room = Number.POSITIVE_INFINITY
  stuckCount = 0
  readonly outlet: LineSink = new LineSink({
    write: (bytes, start) => {
      const taken = Math.min(this.room, bytes.length - start)
      this.room -= taken
      this.text += bytes.toString('latin1', start, start + taken)
      return taken
    },
    onStuck: () => this.stuckCount++,
    onLost: (count) => this.outlet.write(lostLinesText(count)),
  })
}

test('a line is written immediately if the output accepts it', () => {
  const output = new Output()
  output.outlet.write('one')
  output.outlet.write('two')
  assert.equal(output.text, 'one\ntwo\n')
  assert.equal(output.stuckCount, 0)
})

test('lines are queued in order while the output is blocked, including a partially written line', () => {
  const output = new Output()
  output.room = 2
  for (const line of ['one', 'two']) output.outlet.write(line)
  assert.equal(output.text, 'on')
  assert.equal(output.stuckCount, 1)
  assert.ok(!output.outlet.retry())
  output.room = 3
  assert.ok(!output.outlet.retry())
  output.room = 100
  assert.ok(output.outlet.retry())
  assert.equal(output.text, 'one\ntwo\n')
})

test('lines beyond the limit are dropped and replaced by a message with their count', () => {
  const output = new Output()
  output.room = 0
  const line = 'x'.repeat(999)
  const kept = Math.floor(QUEUED_BYTES_MAX / 1000)
  for (let i = 0; i < kept + 7; i++) output.outlet.write(line)
  // This line would fit, but it comes after the dropped lines.
  output.outlet.write('short')
  assert.ok(output.outlet.queuedBytes <= QUEUED_BYTES_MAX)
  output.room = Number.POSITIVE_INFINITY
  assert.ok(output.outlet.retry())
  output.outlet.write('after')
  const lines = output.text.split('\n')
  assert.deepEqual(lines.slice(kept), [lostLinesText(8), 'after', ''])
  assert.equal(output.outlet.counters.linesLost, 8)
  assert.equal(output.outlet.queuedBytes, 0)
})
