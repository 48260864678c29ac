/*
 * A node whose output cannot be written: a closed pipe, a pipe without a reader, a full disk. The pipe is a FIFO of
 * the test, so the test decides when it is read.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { freePort, freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'

interface Pipe {
  readonly path: string
  readonly reader: number
  readonly writer: number
}

function makePipe(context: TestContext): Pipe {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-output-'))
  context.after(() => rmSync(directory, { recursive: true, force: true }))
  const path = join(directory, 'pipe')
  execFileSync('mkfifo', [path])
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  return { path, reader, writer: openSync(path, constants.O_WRONLY) }
}

class Writer {
  readonly exited: Promise<number | null>
  readonly #child: ReturnType<typeof spawn>

  constructor(context: TestContext, argv: readonly string[], output: number) {
    const env = { ...process.env, HYPERCACHE_LOGLEVEL: 'debug' }
    this.#child = spawn(process.execPath, argv, { env, stdio: ['ignore', output, output] })
    this.exited = new Promise((resolve) => this.#child.once('exit', resolve))
    closeSync(output)
    context.after(() => this.#child.kill('SIGKILL'))
  }

  stop(): Promise<number | null> {
    this.#child.kill('SIGTERM')
    return this.exited
  }
}

async function connected(port: number): Promise<RespSocket> {
  let client: RespSocket | undefined
  await eventually(`somebody listens on ${port}`, async () => {
    client = await RespSocket.connect(port).catch(() => undefined)
    return client !== undefined
  })
  return client!
}

const OUTPUTS: Readonly<Record<string, (context: TestContext) => number>> = {
  'a full disk': () => openSync('/dev/full', 'w'),
  'a closed pipe': (context) => {
    const { reader, writer } = makePipe(context)
    closeSync(reader)
    return writer
  },
  'a pipe that nobody reads': (context) => makePipe(context).writer,
}

for (const [name, open] of Object.entries(OUTPUTS)) {
  test(`a node whose output is ${name} starts, serves and stops cleanly`, async (context) => {
    const port = await freePort()
    const own = ['--port', String(port), '--bind', '127.0.0.1', '--mesh', 'no']
    const node = new Writer(
      context,
      [...nodeCommand(), 'start', ...own, '--enable-debug-command', 'yes'],
      open(context),
    )
    const client = await connected(port)
    for (let i = 0; i < 200; i++) client.command('DEBUG', 'LOG', 'x'.repeat(1000))
    await client.take(200)
    assert.equal(show(await client.call('PING')), '+PONG')
    client.destroy()
    assert.equal(await node.stop(), 0)
  })

  test(`a mesh of processes whose output is ${name} starts, serves and stops cleanly`, async (context) => {
    const port = await freePorts(1)
    const own = ['--nodes', '1', '--port', String(port), '--bind', '127.0.0.1']
    const mesh = new Writer(context, [...nodeCommand(), 'mesh', ...own], open(context))
    const client = await connected(port)
    await eventually('it takes a write', async () => show(await client.call('SET', 'a', 'b')) === '+OK')
    client.destroy()
    assert.equal(await mesh.stop(), 0)
  })
}

/** Writes 5,000 lines of 100 bytes at once, then reports that it is done. */
const PROGRAM = `
  import { lostLinesText } from './src/runtime/log/line-sink.ts'
  import { standardSink } from './src/process/standard-output.ts'
  const outlet = standardSink('stdout', (count) => outlet.write(lostLinesText(count)))
  for (let i = 0; i < 5000; i++) outlet.write(String(i).padStart(99, '.'))
  process.stderr.write('written')
  setTimeout(() => {}, 60_000)
`

test('a late reader of the output sees how many lines are missing, and where', async (context) => {
  const { path, writer } = makePipe(context)
  const argv = ['--import', 'tsx', '--input-type=module', '--eval', PROGRAM]
  const program = spawn(process.execPath, argv, { stdio: ['ignore', writer, 'pipe'] })
  closeSync(writer)
  context.after(() => program.kill('SIGKILL'))
  const [output] = await once(program.stderr!, 'data')
  assert.equal(String(output), 'written')
  const reader = spawn('cat', [path], { stdio: ['ignore', 'pipe', 'inherit'] })
  context.after(() => reader.kill('SIGKILL'))
  let text = ''
  reader.stdout.on('data', (chunk) => (text += chunk))
  await eventually('the report comes', async () => text.includes('missing here'))
  const lines = text.trimEnd().split('\n')
  const report = lines.pop()
  assert.ok(lines.length > 1000 && lines.length < 5000)
  assert.deepEqual(
    lines.map((line) => Number(line.replaceAll('.', ''))),
    lines.map((_, i) => i),
  )
  assert.equal(report, `${5000 - lines.length} lines are missing here: the output was blocked for a while`)
})
