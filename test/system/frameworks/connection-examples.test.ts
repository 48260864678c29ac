/*
 * Runs the connection examples in docs/clients/README.md against a replica of a default mesh. Only the port is changed.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import test from 'node:test'
import { promisify } from 'node:util'
import { withMesh } from '../../support/mesh-processes.ts'
import { ROOT, readText } from '../../support/repository.ts'
import { blocksOf } from '../namespaces/page-runner.ts'
import { PYTHON, skipReason } from './frameworks.ts'

/** With `args`, each interpreter reads its program from standard input. */
const CLIENTS = [
  {
    title: 'node-redis',
    language: 'ts',
    command: process.execPath,
    args: ['--input-type=module'],
    probe: ['-v'],
  },
  { title: 'redis-py', language: 'python', command: PYTHON, args: [], probe: ['-c', 'import redis'] },
  { title: 'redis-rb', language: 'ruby', command: 'ruby', args: [], probe: ['-e', "require 'redis'"] },
  { title: 'phpredis', language: 'php', command: 'php', args: [], probe: ['--ri', 'redis'] },
]
const EXPECTED_OUTPUT = /(?<= (?:\/\/|#) ).+$/gm

test('the connection examples print the output shown in their comments', (context) =>
  withMesh(3, [], async (mesh) => {
    const replica = (await mesh.byRank())[1]!
    const blocks = blocksOf(readText('docs/clients/README.md'))
    for (const client of CLIENTS) {
      await context.test(client.title, { skip: skipReason(client) }, async () => {
        const example = blocks.find(({ language }) => language === client.language)
        assert.ok(example !== undefined, `the page has no ${client.language} example`)
        const run = promisify(execFile)(client.command, client.args, { cwd: ROOT, timeout: 60_000 })
        run.child.stdin!.end(example.text.replaceAll('6379', String(replica.port)))
        const { stdout } = await run
        assert.deepEqual(stdout.trimEnd().split('\n'), example.text.match(EXPECTED_OUTPUT))
      })
    }
  }))
