/*
 * Checks that every command has its own conformance case (arity cases do not count), every script is run, and case
 * names are unique.
 */
// runner: from-source

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import test from 'node:test'
import type { Command } from '../../../src/redis/commands/command.ts'
import { families } from '../../../src/redis/commands/families.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'
import type { Reply } from '../../support/reply.ts'
import { actionOf, type Case } from './script.ts'
import { COMMANDS } from './scripts/arity.ts'
import { aboutCommands } from './scripts/commands.ts'

/** Commands that redis-server 7.4 cannot check, each with its reason. */
const EXEMPT: Readonly<Record<string, string>> = {
  'cluster|bumpepoch': 'done there, refused here: in test/unit/redis/commands/cluster.test.ts',
  'cluster|saveconfig': 'done there, refused here: in test/unit/redis/commands/cluster.test.ts',
  sync: 'its reply is a file: in test/system/transfer/dump.test.ts',
  ...Object.fromEntries(
    ['save', 'bgsave', 'bgrewriteaof', 'lastsave'].map((name) => [
      name,
      'needs a disk: compared in test/system/process/disk.test.ts',
    ]),
  ),
  'cluster|slot-stats':
    'newer than 7.4: in test/unit/redis/commands/cluster.test.ts, with the replies of Valkey 9.1',
  'client|maint_notifications': 'known to Redis Cloud alone: in test/system/process/rolling-restart.test.ts',
  ...Object.fromEntries(
    [
      '',
      '|get-master-addr-by-name',
      '|master',
      '|masters',
      '|sentinels',
      '|replicas',
      '|slaves',
      '|failover',
    ].map((name) => [
      `sentinel${name}`,
      'answered by a sentinel, not by a server: in test/unit/redis/commands/sentinel.test.ts',
    ]),
  ),
}

const here = new URL('.', import.meta.url)
const scripts = readdirSync(new URL('scripts/', here)).filter((file) => file.endsWith('.ts'))

async function casesOf(script: string): Promise<readonly Case[]> {
  const module = (await import(new URL(`scripts/${script}`, here).href)) as { cases: readonly Case[] }
  return module.cases
}

/** `client|list` for sub-commands, as COMMAND LIST names them. */
function namesOf(command: Command): string[] {
  return [command.name, ...(command.subcommands ?? []).map((sub) => `${command.name}|${sub.name}`)]
}

/**
 * Redis has no MESH command. test/unit/redis/commands tests it, and the HTTP and process tests cover MESH ITEM and MESH CHAOS.
 * JSON has no reference server: test/unit/redis/commands/json.test.ts checks its documented replies.
 */
const rows = families
  .flat()
  .filter((row) => row.name !== 'mesh' && row.group !== 'json')
  .flatMap(namesOf)

test('every command has a conformance case', async () => {
  const called = new Set<string>()
  for (const script of scripts.filter((file) => file !== 'arity.ts')) {
    for (const one of await casesOf(script)) {
      for (const action of one.run.map(actionOf)) {
        const [name, sub] = action.argv.map((word) => String(word).toLowerCase())
        called.add(name ?? '').add(`${name}|${sub}`)
      }
    }
  }
  assert.deepEqual(
    rows.filter((name) => !called.has(name) && EXEMPT[name] === undefined),
    [],
  )
})

test('every command has a wrong-arity case', async () => {
  const listed = new Set(COMMANDS.map((row) => row.split(' ')[0]))
  for (const one of (await Promise.all(scripts.map(casesOf))).flat())
    if (one.name === aboutCommands('ping -1').name)
      for (const step of one.run) listed.add(String(actionOf(step).argv[0]))
  assert.deepEqual(
    rows.filter((name) => !listed.has(name) && EXEMPT[name] === undefined),
    [],
  )
})

test('every script has a test that runs it', () => {
  const tests = new Set(readdirSync(here))
  assert.deepEqual(
    scripts.filter((script) => !tests.has(script.replace(/\.ts$/, '.test.ts'))),
    [],
  )
})

test('no two cases of a script have the same name', async () => {
  for (const script of scripts) {
    const names = (await casesOf(script)).map((one) => one.name)
    assert.deepEqual(
      names.filter((name, at) => names.indexOf(name) !== at),
      [],
      script,
    )
  }
})

test('every unsupported redis-server 7.4 command is documented as missing', {
  skip: !hasRealRedis(),
}, async (t) => {
  const server = await startRealRedis()
  t.after(() => server.kill())
  const socket = await server.connect()
  const theirs = ((await socket.call('COMMAND', 'LIST')).value as readonly Reply[]).map(({ value }) =>
    String(value),
  )
  socket.destroy()
  const page = readFileSync(new URL('../../../docs/reference/redis-compatibility.md', here), 'utf8')
  const section = /## Unsupported commands(.*?)\n## /s.exec(page)![1]!
  const named = [...section.matchAll(/^\| (`.*?) \|/gm)].flatMap(([, cell]) =>
    cell!.toLowerCase().replaceAll('`', '').split(', '),
  )
  const missing = theirs.filter((name) => !rows.includes(name)).map((name) => name.replace('|', ' '))
  assert.deepEqual(missing.sort(), named.sort())
})
