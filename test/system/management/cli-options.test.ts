/*
 * Tests argument parsing in the CLI: help, suggestions, directives as options, and the options shared with redis-cli.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { startNode } from '../../../src/index.ts'
import { freePorts } from '../../support/child-server.ts'
import { hypercache } from './operator.ts'

type Case = readonly [line: string, code: number, output: RegExp, environment?: Record<string, string>]

async function assertCases(cases: readonly Case[]): Promise<void> {
  for (const [line, expected, output, environment] of cases) {
    const { code, err, out } = await hypercache(undefined, line, environment)
    assert.match(code === 0 ? out : err, output, `${line}: ${out}${err}`)
    assert.equal(code, expected, line)
    assert.doesNotMatch(out + err, /hunter/, line)
  }
}

test('the help groups commands and options', () =>
  assertCases([
    ['-h', 0, /Run nodes:\n {2}mesh .*Inspect a mesh:\n {2}status /s],
    ['status -h', 0, /Options:.*--watch.*Connection options:\n {2}-h, --host/s],
    ['help export', 0, /^Usage: hypercache export/],
    ['help start', 0, /--maxmemory/],
  ]))

test('usage errors suggest similar names and never echo a password', () =>
  assertCases([
    ['stauts', 2, /^hypercache: unknown command 'stauts'\n\(Did you mean status\?\)/],
    ['status --wacth', 2, /Did you mean --watch\?/],
    ['status --requirepas=hunter2', 2, /did you mean 'requirepass'/],
    ['--requirepas=hunter2', 2, /unknown option/],
    ['-ahunter2 status', 2, /unknown option '-a'/],
    ['status -a two hunter2', 2, /too many arguments/],
    ['status --requirepass --json', 2, /--requirepass: needs a value/],
    ['status -p many', 2, /--port/],
    ['status -u redis://app:hunter2@host', 2, /remove the user/],
    ['ping -u http://:hunter2@host', 2, /-u redis:/],
    ['export file -u redis://host/1', 2, /remove the database/],
  ]))

test('-h, -p, -a and -u select the node and authenticate as in redis-cli', async (context) => {
  const [port, requirepass] = [await freePorts(1), 'hunter2@/é']
  await using node = await startNode({
    mesh: false,
    bind: '127.0.0.2',
    port,
    httpPort: port + 2000,
    requirepass,
  })
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-cli-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const [dump, config] = [join(directory, 'dump.rdb'), join(directory, 'node.conf')]
  writeFileSync(config, `bind ${node.host}\nport ${port}\nrequirepass ${requirepass}\n`)
  const address = `-h ${node.host} -p ${port}`
  const authority = `${encodeURIComponent(requirepass)}@${node.host}:${port}`
  const wrong = { REDISCLI_AUTH: 'wrong', HYPERCACHE_HTTP_ADMIN_TOKEN: 'a-token-that-is-wrong' }
  const commands = {
    ping: /PONG/,
    status: /is ok/,
    [`export ${dump}`]: /snapshot/,
    [`import ${dump}`]: /keys/,
  }
  for (const [command, output] of Object.entries(commands))
    await assertCases([
      [`${command} ${address} -a ${requirepass}`, 0, output, wrong],
      [`${command} -u redis://default:${authority}`, 0, output, wrong],
      [`${command} ${address}`, 0, output, { REDISCLI_AUTH: requirepass }],
    ])
  await assertCases([
    [`ping -u redis://${authority}`, 0, /PONG/],
    [`ping ${config}`, 0, /PONG/, wrong],
    [`ping --bind ${node.host} ::1 --tracing --PORT=${port} --requirepass ${requirepass}`, 0, /PONG/],
    [`ping ${config} --user nobody`, 1, /WRONGPASS/],
    [`ping ${config} --as=nobody`, 1, /WRONGPASS/],
    [`status ${address} -a wrong`, 3, /token is wrong/],
    [`explain key -u redis://:${authority}/16`, 2, /at most 15/],
    [`explain --config ${config} -- --port`, 0, /^"--port" is in slot/],
  ])
})

const MISTAKES: readonly Case[] = [
  ['-h 10.0.0.1 ping', 2, /options go after the command/],
  ['ping redis://:hunter2@host', 2, /pass a URL with -u/],
  ['ping -h redis://:hunter2@host', 2, /pass a URL with -u/],
  ['redis://:hunter2@host', 2, /unknown command/],
  ['ping -u redis://hunter2@127.0.0.1:1 --tls-port 7101', 2, /use rediss:/],
  ['import redis://hunter2@host -p 1', 2, /no password/],
  [`export ${tmpdir()} -p 1`, 2, /regular file/],
  ['export s3://bucket/key?hunter2 -p 1', 2, /presigned https:/],
  ['import s3://bucket/key?hunter2 -p 1', 2, /presigned https:/],
  ['import https://[bucket/key?hunter2 -p 1', 2, /not a valid http/],
  ['https://bucket/key?hunter2', 2, /unknown command/],
  ['check - --fix', 2, /only to a data directory/],
  ['status -u redis://127.0.0.1:1', 3, /127\.0\.0\.1:2001/, { HYPERCACHE_HTTP_PORT: '2' }],
  ['status -p 1', 3, /using http-port 2 from the configuration/, { HYPERCACHE_HTTP_PORT: '2' }],
]

for (const mistake of MISTAKES)
  test(`hypercache ${mistake[0]} explains the problem`, () => assertCases([mistake]))

test('REDISCLI_AUTH does not break ping on a node without a password', async () => {
  await using node = await startNode({ mesh: false })
  await assertCases([[`ping -p ${node.port}`, 0, /PONG/, { REDISCLI_AUTH: 'unneeded' }]])
})

test('ping does not send the password to another host in plaintext if TLS is configured', async () => {
  await using node = await startNode({ mesh: false, requirepass: 'hunter2' })
  const environment = { HYPERCACHE_PORT: `${node.port}`, HYPERCACHE_TLS_PORT: '1' }
  await assertCases([['ping -a hunter2', 0, /PONG/, environment]])
  await assert.rejects(
    hypercache(undefined, `ping -h ${node.host} -a hunter2`, environment),
    /ECONNREFUSED .*:1$/,
  )
})
