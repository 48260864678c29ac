/*
 * Shared helpers for import and export tests: real servers populated with every type and encoding, and `hypercache`
 * commands run as a user would. Data sets are compared with a real server's DEBUG DIGEST, never with our own code.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Argument, type Client, connect, ReplyError } from '../../../resp/index.ts'
import type { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { Prng } from '../../support/prng.ts'
import { type ServerKind, startServer } from '../../support/real-redis.ts'
import { Launched } from '../process/launched.ts'

export interface Cleanup {
  after(run: () => unknown): void
}

export interface RealServer {
  readonly server: ChildServer
  readonly client: Client
  readonly port: number
  readonly url: string
  readonly file: string
}

export const KINDS: readonly ServerKind[] = ['redis-7', 'valkey-9', 'redis-8']
export const FAR_FUTURE_MS = 33_177_117_420_000
export const DEADLINE_MS = 60_000

export function scratchFile(cleanup: Cleanup): string {
  const directory = mkdtempSync(join(tmpdir(), 'transfer-'))
  cleanup.after(() => rmSync(directory, { recursive: true, force: true }))
  return join(directory, 'dump.rdb')
}

export async function clientOf(cleanup: Cleanup, { port }: { port: number }): Promise<Client> {
  const client = await connect({ host: '127.0.0.1', port, deadlineMs: DEADLINE_MS })
  cleanup.after(() => client.destroy(new Error('the test has ended')))
  return client
}

/** The server loads `file` if that exists, and SAVE writes it. */
export async function startReal(
  cleanup: Cleanup,
  kind: ServerKind,
  flags: readonly string[] = [],
  file = scratchFile(cleanup),
): Promise<RealServer> {
  const baseFlags = [
    '--dir',
    join(file, '..'),
    '--enable-debug-command',
    'yes',
    '--repl-diskless-sync-delay',
    '0',
  ]
  const server = await startServer(kind, [...baseFlags, ...flags])
  cleanup.after(() => server.kill())
  const { port } = server
  const client = await clientOf(cleanup, server)
  // DEBUG DIGEST is allowed while the file is being loaded, and would then cover only a part of it.
  const isLoaded = async (): Promise<boolean> =>
    !/LOADING/.test(String((await client.pipeline([['PING']]))[0]))
  await eventually('the server has loaded its file', isLoaded, DEADLINE_MS)
  return { server, port, file, url: `redis://127.0.0.1:${port}`, client }
}

export async function sendAll(client: Client, requests: readonly (readonly Argument[])[]): Promise<void> {
  const at = (await client.pipeline(requests)).findIndex((reply) => reply instanceof ReplyError)
  assert.equal(at, -1, `refused: ${requests[at]?.slice(0, 4).join(' ')}`)
}

export async function textOf(client: Client, line: string): Promise<string> {
  return String(await client.call(...line.split(' ')))
}

/** Commands that create every type in each of its encodings, including the boundary values of their integer formats. */
export function edgeCaseKeys(hasFieldExpiry: boolean): Argument[][] {
  const numbers = [
    0,
    12,
    13,
    127,
    128,
    -1,
    4095,
    -4096,
    32767,
    -32768,
    2 ** 23,
    -(2 ** 23),
    2 ** 31,
    '9223372036854775807',
    '-9223372036854775808',
  ]
  const texts = ['', '007', Buffer.of(0, 255), 'x'.repeat(63), 'é'.repeat(32)]
  const long = Array.from({ length: 600 }, (_, i) => `element ${i}`)
  const lines = [
    ...[
      'PFADD sparse a b c',
      'GEOADD geo 13.36 38.11 Palermo',
      'SADD i16 1 -2',
      'SADD i32 70000 1',
      `PEXPIREAT i32 ${FAR_FUTURE_MS}`,
    ],
    ...[
      'ZADD scores -inf a inf b 0.1 c -7 d 1e300 e',
      'XGROUP CREATE empty g 0 MKSTREAM',
      'XADD plain 1-1 f v',
    ],
    ...['5-7 a 1 b 2', '6-0 a 3 b x', '6-1 other 1', '7-0 a 5 b 6', '18446744073709551615-0 a 7 b 8'].map(
      (entry) => `XADD events ${entry}`,
    ),
    ...[
      'XDEL events 7-0',
      'XGROUP CREATE events g 0',
      'XGROUP CREATE events idle $',
      'XREADGROUP GROUP g ann COUNT 2 STREAMS events >',
    ],
    ...[
      'XREADGROUP GROUP g bob COUNT 1 STREAMS events >',
      'XACK events g 5-7',
      'SELECT 15',
      'SET far 1',
      'SELECT 0',
    ],
    ...(hasFieldExpiry
      ? [
          'HSET few a 1 b 2 c 3',
          `HPEXPIREAT few ${FAR_FUTURE_MS} FIELDS 1 a`,
          `HPEXPIREAT few ${FAR_FUTURE_MS + 7} FIELDS 1 c`,
        ]
      : []),
  ]
  return [
    ...[...numbers, ...texts, 'abc'.repeat(9000)].map((value, at) => ['SET', `string:${at}`, value]),
    ['SET', Buffer.of(255, 0), 'a binary name'],
    ['SET', 12345, 'a number as name'],
    ['RPUSH', 'list', ...numbers, ...texts, 'y'.repeat(300), 'z'.repeat(20_000), ...long],
    ['SADD', 'i64', ...numbers],
    ['SADD', 'set', ...numbers, ...texts],
    ['SADD', 'large set', ...long],
    ['HSET', 'hash', ...[...numbers, ...texts].flatMap((word) => [word, word])],
    ['HSET', 'large hash', ...long.flatMap((word, at) => [word, at])],
    ['ZADD', 'large sorted set', '-inf', 'first', ...long.flatMap((word, at) => [at / 3, word])],
    ['PFADD', 'dense', ...Array.from({ length: 5000 }, (_, i) => i)],
    ...long
      .slice(0, 250)
      .map((word, at) => ['XADD', 'long stream', `${at + 1}-0`, 'field', word.repeat(1 + (at % 9))]),
    ...(hasFieldExpiry ? [['HPEXPIREAT', 'large hash', FAR_FUTURE_MS, 'FIELDS', 2, long[0]!, long[9]!]] : []),
    ...lines.map((line) => line.split(' ')),
  ]
}

/** Adds a realistic mix: 70% 100-byte strings, a third of them with a TTL, plus five-element collections. */
export async function addMixedKeys(client: Client, count: number): Promise<void> {
  const random = new Prng(1)
  const word = (length: number): string => random.bytes(length / 2).toString('hex')
  const five = (part: (at: number) => Argument[]): Argument[] => [0, 1, 2, 3, 4].flatMap(part)
  const requestOf = (key: string, kind: number): Argument[] => {
    if (kind < 70) return ['SET', key, word(100), ...(kind % 3 === 0 ? ['PXAT', FAR_FUTURE_MS + kind] : [])]
    if (kind < 82) return ['HSET', key, ...five((at) => [`field${at}`, word(16)])]
    if (kind < 94) return [kind < 88 ? 'RPUSH' : 'SADD', key, ...five(() => [word(16)])]
    return kind < 99
      ? ['ZADD', key, ...five((at) => [at + kind / 8, word(16)])]
      : ['XADD', key, '1-1', 'f', word(16)]
  }
  for (let first = 0; first < count; first += 5000) {
    const length = Math.min(5000, count - first)
    await sendAll(
      client,
      Array.from({ length }, (_, i) => requestOf(`key:${first + i}`, (first + i) % 100)),
    )
  }
}

export function launch(name: 'import' | 'export', { port }: { port: number }, ...args: string[]): Launched {
  return new Launched([name, '--port', String(port), ...args])
}

/** Waits for the command to exit and returns its output. */
export async function outputOf(command: Launched, exitCode = 0): Promise<string> {
  const code = await command.exited
  assert.equal(code, exitCode, command.stderr + command.stdout)
  return command.stderr + command.stdout
}

export function waitForOutput(command: Launched, pattern: RegExp): Promise<void> {
  const hasMatch = (): boolean =>
    pattern.test(command.stderr) || (command.hasExited && assert.fail(command.stderr + command.stdout))
  return eventually(() => `it says ${pattern}: ${command.stderr}`, hasMatch, DEADLINE_MS)
}

/** Exports the mesh and starts a server of the given kind from that file. */
export async function exportTo(
  cleanup: Cleanup,
  mesh: { port: number },
  kind: ServerKind,
): Promise<RealServer> {
  const file = scratchFile(cleanup)
  const output = await outputOf(launch('export', mesh, file, ...(kind === 'valkey-9' ? ['--valkey'] : [])))
  assert.match(output, /is a (?:per-slot )?point-in-time snapshot of the mesh/)
  return startReal(cleanup, kind, [], file)
}

export async function assertSameKeys(expected: RealServer, actual: RealServer): Promise<void> {
  const digest = await textOf(expected.client, 'DEBUG DIGEST')
  assert.doesNotMatch(digest, /^0+$|ERR/)
  assert.equal(await textOf(actual.client, 'DEBUG DIGEST'), digest)
}
