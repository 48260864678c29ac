/*
 * Runs the examples as a reader would: they end by themselves, exit with 0, and print what they promise.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../support/child-server.ts'
import { eventually } from '../support/eventually.ts'
import { Launched } from './launched.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const DEADLINE_MS = 90_000
const START_MS = 30_000
/** From the last line of an example to its end: a client or a timer that was left open would keep it running. */
const LINGER_MS_MAX = 10_000

/** What the examples print, in this order; other lines may stand in between. */
const OUTPUTS: Readonly<Record<string, readonly RegExp[]>> = {
  'sdk.ts': [
    /^nodes: 3$/,
    /^cities: Lima, Oslo$/,
    /^200 callers got Ada; database queries: 1$/,
    /^ERR: not-done$/,
  ],
  'ioredis.ts': [
    /^first read: Ada, after \d{3,}\.\d ms$/,
    /^second read: Ada, after \d+\.\d ms$/,
    /^visits: 100$/,
    /^worker 1 has the lock$/,
    /^worker 2 does not get the lock$/,
  ],
  'ioredis-cluster.ts': [
    /^primaries: \d+$/,
    /^cities: Lima, Oslo, Rome, Kyiv, Cairo, Quito$/,
    /^Ada has 3 apples and 2 pears$/,
  ],
  'express-sessions.ts': [
    /^first server: 401 \{"error":"not logged in"\}$/,
    /^first server: 200 \{"user":"ada"\}$/,
    /^second server: 200 \{"user":"ada","visits":1\}$/,
    /^first server: 200 \{"user":"ada","visits":2\}$/,
    /^the first server has stopped$/,
    /^second server: 200 \{"user":"ada","visits":3\}$/,
  ],
  'bullmq.ts': [
    /^welcome: sent to ada@example.com in attempt 1$/,
    /^invoice: sent to bob@example.com in attempt 2$/,
    /^reminder: sent to cy@example.com in attempt 1$/,
    /^completed jobs: 3$/,
  ],
  'pubsub.ts': [
    /^published at \d+: good morning$/,
    ...Array(3).fill(/^ {2}subscriber at \d+ hears on news: good morning$/),
    /^published at \d+: good night$/,
    ...Array(3).fill(/^ {2}subscriber at \d+ hears on news: good night$/),
  ],
  'lose-a-node.ts': [
    /^second 3: [1-9]\d* orders written and read, the slowest in \d+ ms$/,
    /^the node at \d+ is killed$/,
    /^second 10: \d+ orders written and read, the slowest in \d+ ms$/,
    /^([1-9]\d*) orders were written, \1 are there$/,
  ],
  'embedded-mesh.ts': [/^node-1 is killed$/, /^node-2 says: order 1 is paid$/],
  'five-members.ts': [
    /ada listens on 127\.0\.0\.1:\d+ and founds the mesh$/,
    /eve listens on 127\.0\.0\.1:\d+ and asks ada$/,
    /all 5 are up; the leader is (?:ada|bob|cy|dee|eve)$/,
    /eve stops without a goodbye$/,
    /ada notices: peer suspect: eve$/,
    /ada notices: peer dead: eve$/,
    /eve is started again at the same address$/,
    /ada notices: member removed: eve$/,
    /all 5 are up again$/,
    /eve has a message from ada: welcome back$/,
    /bob has left$/,
    /ada has left$/,
  ].map((pattern) => new RegExp(`^ *\\d+\\.\\d s {2}${pattern.source}`)),
}

interface Outcome {
  readonly code: number | string
  readonly out: string
  readonly errors: string
  readonly lingeredMs: number
}

/** Runs the command that stands in the head comment of the example. */
function runExample(name: string, port: number): Promise<Outcome> {
  const head = readFileSync(`${ROOT}examples/${name}`, 'utf8').split('*/')[0]!
  const argv = /node (--import tsx examples\/\S+)$/m.exec(head)?.[1]?.split(' ') ?? []
  assert.equal(argv.at(-1), `examples/${name}`, 'its head comment says how to run it')
  const env = { ...process.env, REDIS_PORT: String(port) }
  const options = { cwd: ROOT, env, timeout: DEADLINE_MS, killSignal: 'SIGKILL' } as const
  let printedMs = 0
  return new Promise((resolve) => {
    const child = execFile(process.execPath, argv, options, (error, out, errors) => {
      const code = error === null ? 0 : (error.code ?? 'killed')
      resolve({ code, out, errors, lingeredMs: performance.now() - printedMs })
    })
    child.stdout?.on('data', () => (printedMs = performance.now()))
  })
}

async function printsWhatItPromises(name: string, port: number): Promise<void> {
  const { code, out, errors, lingeredMs } = await runExample(name, port)
  assert.equal(code, 0, out + errors)
  assert.equal(errors, '')
  assert.ok(lingeredMs < LINGER_MS_MAX, `it ended ${lingeredMs} ms after its last line`)
  const lines = out.trimEnd().split('\n')
  let at = 0
  for (const pattern of OUTPUTS[name]!) {
    const found = lines.findIndex((line, index) => index >= at && pattern.test(line))
    assert.notEqual(found, -1, `${pattern} is missing after line ${at}:\n${out}`)
    at = found + 1
  }
}

test('each example is listed in examples/README.md, and tested here', () => {
  const files = readdirSync(`${ROOT}examples`).filter((name) => name.endsWith('.ts'))
  const rows = readFileSync(`${ROOT}examples/README.md`, 'utf8').matchAll(/^\| \[(\S+)\]\(\1\) \| ./gm)
  assert.deepEqual([...rows].map(([, name]) => name).sort(), files.sort())
  assert.deepEqual(Object.keys(OUTPUTS).sort(), files)
})

test('each example prints what it promises, and ends by itself', { timeout: 400_000 }, async (context) => {
  const port = await freePorts(3)
  const mesh = new Launched(['mesh', '--port', String(port), '--bind', '127.0.0.1'])
  try {
    await eventually('the mesh is ready', () => /the mesh is ready: 3 nodes/.test(mesh.stdout), START_MS)
    for (const name of Object.keys(OUTPUTS)) {
      await context.test(name, () => printsWhatItPromises(name, port))
    }
    assert.match(mesh.stderr, /node-\d stopped unexpectedly \(SIGKILL\)/, 'lose-a-node.ts has killed a node')
    mesh.signal('SIGTERM')
    assert.equal(await mesh.exited, 0, mesh.stderr)
  } finally {
    await mesh.kill()
  }
})
