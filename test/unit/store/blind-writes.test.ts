/*
 * Tests which effects a replica may acknowledge before it applies them.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { areBlindWrites } from '../../../src/store/effects/blind-writes.ts'
import {
  EFFECT_PUT,
  EFFECT_REMOVE,
  EFFECT_RUN,
  EffectHeader,
} from '../../../src/store/effects/effect-header.ts'
import { TYPE_LIST, TYPE_STRING } from '../../../src/store/entry.ts'

type Effect = readonly [verb: number, ...args: string[]]

const put = (type: number): Effect => [EFFECT_PUT, 'key', `${String.fromCharCode(type)}body`]

function encode(...effects: Effect[]): ByteWriter {
  const out = new ByteWriter()
  for (const [verb, ...args] of effects) {
    Object.assign(new EffectHeader(), { verb, argumentCount: args.length }).write(out)
    for (const text of args) out.sizedText(text)
  }
  return out
}

test('only a batch that does nothing but set strings consists of blind writes', () => {
  const areBlind = ({ length, view }: ByteWriter): boolean => areBlindWrites(view, 0, length)
  assert.ok(areBlind(encode(put(TYPE_STRING), put(TYPE_STRING))))
  const others: Effect[] = [put(TYPE_LIST), [EFFECT_REMOVE, 'key'], [EFFECT_RUN, 'incr', 'key']]
  for (const other of others) assert.ok(!areBlind(encode(put(TYPE_STRING), other)))
})

test('an effect that is cut short is no blind write', () => {
  const { length, view } = encode(put(TYPE_STRING))
  for (let end = 1; end < length; end++) assert.ok(!areBlindWrites(view, 0, end))
})
