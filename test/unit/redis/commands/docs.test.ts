/*
 * Checks that the command reference matches the command table. `UPDATE_DOCS=1` regenerates it.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import test from 'node:test'
import { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { parseSyntax } from '../../../../src/redis/commands/documentation/command-docs.ts'
import { families } from '../../../../src/redis/commands/families.ts'
import { commandsPage } from './commands-page.ts'

const PAGE = new URL('../../../../docs/reference/commands.md', import.meta.url)
const table = new CommandTable(families)

test('docs/reference/commands.md matches the command table (UPDATE_DOCS=1 writes it)', () => {
  if (process.env.UPDATE_DOCS) writeFileSync(PAGE, commandsPage(table))
  assert.equal(readFileSync(PAGE, 'utf8'), commandsPage(table))
})

test('the page has a line for every command', () => {
  const page = commandsPage(table)
  for (const row of table.byNumber) {
    if (row.run === undefined && row.serve === undefined) continue
    const args = row.fullName.toUpperCase().replace('|', ' ')
    assert.match(page, new RegExp(`^\\| \`${args}[ \`]`, 'm'), args)
  }
})

test('every syntax line can be parsed', () => {
  for (const row of table.byNumber) if (row.subcommands.length === 0) parseSyntax(row.syntax)
})

test('every summary is one sentence without a trailing period', () => {
  for (const { fullName, summary } of table.byNumber) {
    assert.ok(!summary.endsWith('.') && summary.length < 120, fullName)
  }
})
