/*
 * Runs the examples as a reader would. Each must print its documented output and exit on its own with code 0.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { assertOutput, OUTPUTS, PACKAGE_EXAMPLES } from './example-outputs.ts'
import { Launched } from './launched.ts'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const DEADLINE_MS = 90_000
const START_MS = 30_000
/** Maximum time from an example's last output line to its exit. A leaked client or timer would keep it running. */
const LINGER_MS_MAX = 10_000

interface Outcome {
  readonly code: number | string
  readonly out: string
  readonly errors: string
  readonly lingeredMs: number
}

/** Runs the command given in the example's header comment. */
function runExample(name: string, port: number): Promise<Outcome> {
  const head = readFileSync(`${ROOT}examples/${name}`, 'utf8').split('*/')[0]!
  const path = `examples/${name}`
  assert.ok(head.includes(` node ${path}\n`), 'its head comment says how to run it')
  const env = { ...process.env, REDIS_PORT: String(port) }
  const options = { cwd: ROOT, env, timeout: DEADLINE_MS, killSignal: 'SIGKILL' } as const
  let printedMs = 0
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [path], options, (error, out, errors) => {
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
  assertOutput(name, out)
}

test('each example is listed in examples/README.md, and has an output to test', () => {
  const files = readdirSync(`${ROOT}examples`).filter((name) => name.endsWith('.ts'))
  const rows = readFileSync(`${ROOT}examples/README.md`, 'utf8').matchAll(/^\| \[(\S+)\]\(\1\) \| ./gm)
  assert.deepEqual([...rows].map(([, name]) => name).sort(), files.sort())
  assert.deepEqual(Object.keys(OUTPUTS).sort(), files)
})

test('each example prints its documented output and exits on its own', {
  timeout: 400_000,
}, async (context) => {
  const port = await freePorts(3)
  const mesh = new Launched(['mesh', '--port', String(port), '--bind', '127.0.0.1'])
  try {
    await eventually('the mesh is ready', () => /the mesh is ready: 3 nodes/.test(mesh.stdout), START_MS)
    for (const name of Object.keys(OUTPUTS).filter((one) => !PACKAGE_EXAMPLES.includes(one))) {
      await context.test(name, () => printsWhatItPromises(name, port))
    }
    assert.match(mesh.stderr, /node-\d stopped unexpectedly \(SIGKILL\)/, 'lose-a-node.ts has killed a node')
    mesh.signal('SIGTERM')
    assert.equal(await mesh.exited, 0, mesh.stderr)
  } finally {
    await mesh.kill()
  }
})
