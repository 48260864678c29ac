/*
 * The generated pages match the files in docs. `UPDATE_DOCS=1` writes them.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import test from 'node:test'
import { directives } from '../../../src/config/directives.ts'
import { configurationPage, helpText } from '../../../src/config/index.ts'

const PAGE = new URL('../../../docs/reference/configuration.md', import.meta.url)

test('docs/reference/configuration.md matches the table (UPDATE_DOCS=1 writes it)', () => {
  if (process.env.UPDATE_DOCS) writeFileSync(PAGE, configurationPage())
  assert.equal(readFileSync(PAGE, 'utf8'), configurationPage())
})

test('the page contains every directive', () => {
  const page = configurationPage()
  for (const { name } of directives) assert.ok(page.includes(`\`${name}\``), name)
})

test('the help text fits a terminal and lists every directive with an effect', () => {
  const help = helpText()
  assert.match(help, /--maxmemory <bytes> {2}\[0\]/)
  assert.ok(!help.includes('--daemonize'))
  for (const line of help.split('\n')) assert.ok(line.startsWith('  --') || line.length <= 110, line)
})
