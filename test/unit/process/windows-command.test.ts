import assert from 'node:assert/strict'
import test from 'node:test'
import { batchArguments, findBatchFile } from '../../../src/process/windows-command.ts'

test('finds a .cmd shim, unless an executable comes first', () => {
  const files = ['C:\\a b\\npm', 'C:\\a b\\npm.cmd', 'C:\\a b\\bun.exe', 'C:\\c\\bun.cmd', 'bin\\jest.cmd']
  const find = (program: string) =>
    findBatchFile(program, { PATH: '"C:\\a b";C:\\c' }, (path) => files.includes(path))
  assert.equal(find('npm'), 'C:\\a b\\npm.cmd')
  assert.equal(find('bun'), undefined)
  assert.equal(find('bun.cmd'), 'C:\\c\\bun.cmd')
  assert.equal(find('./bin/jest'), 'bin\\jest.cmd')
  assert.equal(find('missing'), undefined)
})

test('escapes the arguments of a batch file', () => {
  assert.equal(
    batchArguments('C:\\a b\\npm.cmd', ['a b', '', '"&x', '%PATH%', 'c:\\d\\']).at(-1),
    String.raw`""C:\a b\npm.cmd" ^"a b^" ^"^" ^"^"^"^&x^" ^"^%PATH^%^" ^"c:\d\\^""`,
  )
  assert.throws(() => batchArguments('npm.cmd', ['a\nb']), /line break/)
})
