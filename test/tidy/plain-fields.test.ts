// The rewrite of classes that the package and the bundled tests get.

import assert from 'node:assert/strict'
import test from 'node:test'
import { withPlainFields } from '../../src/packaging/plain-fields.mjs'

const SOURCE = `export class Counter {
  readonly #step: number
  #count = 0
  #timer: Timer | undefined
  name: string

  constructor(step: number) {
    this.#step = step
    this.name = '#step'
  }

  #add(other?: Counter): void {
    this.#count += other?.#step ?? this.#step
  }
}
`

test('private names become plain, and only the fields that the constructor sets lose their definition', () => {
  const expected = SOURCE.replaceAll(/(?<!')#/g, '$')
    .replace('readonly $step', 'declare readonly $step')
    .replace('name: string', 'declare name: string')
  assert.equal(withPlainFields('src/store/counter.ts', SOURCE), expected)
})

test('a subclass, and a class that programs of users can see, stay as they are', () => {
  const subclass = SOURCE.replace('class Counter', 'class Counter extends Base')
  assert.equal(withPlainFields('src/store/counter.ts', subclass), subclass)
  assert.equal(withPlainFields('src/embedding/counter.ts', SOURCE), SOURCE)
})
