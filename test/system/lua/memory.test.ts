import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { HUGE_SOURCES, MEMORY_BOMBS } from '../../unit/redis/lua/hostile-scripts.ts'
import { MB, textOf } from '../../unit/redis/lua/standalone-engine.ts'

const PROGRAM = fileURLToPath(new URL('small-heap.ts', import.meta.url))
const V8_MODULE = new URL('../../../src/redis/lua/runtime/v8.ts', import.meta.url)
const NO_MEMORY = /^ERR not enough memory/

function checkInSmallHeap(group: string, count: number, expected: RegExp): void {
  // A real node also retains bytecode, which makes V8 retain its compilation cache entries.
  const flags = ['--max-old-space-size=128', '--no-flush-bytecode', '--import', 'tsx']
  const { status, stderr, stdout } = spawnSync(process.execPath, [...flags, PROGRAM, group], {
    encoding: 'utf8',
    timeout: 300_000,
  })
  const rows = stdout.trimEnd().split('\n')
  assert.equal(status, 0, `the process ended in: ${rows.at(-1)}\n${stderr}`)
  assert.equal(rows.length, count)
  assert.deepEqual(
    rows.filter((row) => !expected.test(row.split('\t')[1]!)),
    [],
  )
}

test('every kind of allocation fails at the memory limit', () => {
  checkInSmallHeap('bombs', MEMORY_BOMBS.length, NO_MEMORY)
})

test('a script cannot fill the heap, even if its limit is higher', () => {
  checkInSmallHeap('high limit', 2, NO_MEMORY)
})

test('the heap that a script can use is the old generation, whatever size V8 gives the young one', () => {
  const program = `import { readHeap } from '${V8_MODULE}'; console.log(readHeap().bytesMax)`
  const argv = ['--max-old-space-size=128', '--input-type=module', '--eval', program]
  const { stderr, stdout } = spawnSync(process.execPath, argv, { encoding: 'utf8' })
  assert.equal(Number(stdout), 128 * MB, stderr)
})

test('a huge script runs, or gets a compile error', () => {
  checkInSmallHeap('sources', Object.keys(HUGE_SOURCES).length, /^1$|^ERR Error compiling script/)
})

test('the code of dropped scripts is freed', () => {
  checkInSmallHeap('dropped scripts', 1500, /^401$/)
})

test('garbage does not count against the limit', () => {
  const limits = { memoryBytesMax: 16 * MB, keptBytes: 0, replyBytesMax: MB }
  assert.equal(textOf("local s for i = 1, 200 do s = ('x'):rep(1e6) end return #s", { limits }), '1000000')
})

test('a string that is too long for V8 is an error', () => {
  const limits = { memoryBytesMax: 4096 * MB, keptBytes: 0, replyBytesMax: MB }
  assert.match(textOf("return ('x'):rep(2 ^ 29)", { limits }), NO_MEMORY)
})
