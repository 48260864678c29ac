/* `hypercache export -` and `hypercache import -`, in the pipelines of a real shell. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import test, { after, beforeEach } from 'node:test'
import { cleanEnvironment } from '../../support/environment.ts'
import { BROKER_FLAGS, MeshProcesses } from '../../support/mesh-processes.ts'
import { nodeCommand, startOurNode } from '../../support/our-node.ts'
import { Launched } from '../process/launched.ts'
import { addMixedKeys, clientOf, outputOf, scratchFile } from './servers.ts'

const KEY_COUNT = 10_000
const mesh = await MeshProcesses.start(2, [], [[], BROKER_FLAGS])
const target = await startOurNode()
after(() => Promise.all([mesh.kill(), target.kill()]))
const edge = mesh.at(1)
const [original, restored] = [await clientOf({ after }, edge), await clientOf({ after }, target)]
await addMixedKeys(original, KEY_COUNT)
beforeEach(() => restored.call('FLUSHALL'))

const backup = scratchFile({ after })
const temporary = join(dirname(backup), 'temporary')
mkdirSync(temporary)
const EXPORT = `"$@" export - -p ${edge.port}`
const IMPORT = `"$@" import - -p ${target.port}`

/** In the script, "$@" is the hypercache command. Returns what it prints. */
async function shell(script: string, exitCode: number): Promise<string> {
  const bash = ['bash', '-o', 'pipefail', '-c', script, 'bash', process.execPath, ...nodeCommand()]
  const output = await outputOf(new Launched([], { TMPDIR: temporary }, bash), exitCode)
  assert.deepEqual(readdirSync(temporary), [])
  return output
}

await shell(`${EXPORT} > ${backup}`, 0)

test('an export through an edge node is piped into an import', async () => {
  const output = await shell(`${EXPORT} --valkey | gzip | gunzip | ${IMPORT}`, 0)
  assert.match(output, /The backup is a point-in-time snapshot.*Compared 10000 keys/s)
  assert.deepEqual(await restored.call('GET', 'key:1'), await original.call('GET', 'key:1'))
  assert.equal(await restored.call('DBSIZE'), KEY_COUNT)
})

test('standard output gets the file and nothing else', async () => {
  const bytes = readFileSync(backup)
  assert.deepEqual([bytes.toString('latin1', 0, 5), bytes.at(-9)], ['REDIS', 255])
  assert.match(await shell(`"$@" check - < ${backup}`, 0), /is intact, and has 10000 keys/)
})

test('a truncated or empty pipe imports nothing', async () => {
  for (const input of [`head -c -1 ${backup}`, 'true']) {
    assert.match(await shell(`${input} | ${IMPORT}`, 1), /unexpected end of data/)
    assert.equal(await restored.call('DBSIZE'), 0)
  }
})

test('a backup with an erased checksum, or followed by another, is not called intact', async () => {
  assert.match(
    await shell(`{ head -c -8 ${backup}; head -c 8 /dev/zero; } | "$@" check -`, 1),
    /checksum is wrong/,
  )
  assert.match(
    await shell(`cat ${backup} ${backup} | "$@" check -`, 1),
    /bytes follow the end of the RDB data/,
  )
})

test('a URL that is mistaken for a file name is not printed', async () => {
  for (const operand of [`' https://host/key?signature=secret'`, `'host:9000/key?signature=secret'`])
    assert.doesNotMatch(await shell(`"$@" check ${operand}`, 2), /secret/)
})

test('an export fails if its reader exits', async () => {
  assert.match(
    await shell(`${EXPORT} | head -c 5`, 1),
    /the reader has closed the pipe. The output is incomplete/,
  )
})

test('an export fails if the disk of its standard output is full, even at the last write', async (t) => {
  const blocks = Math.floor((readFileSync(backup).length - 1) / 1024)
  assert.match(await shell(`ulimit -f ${blocks}; ${EXPORT} > ${scratchFile(t)}`, 1), /EFBIG.*incomplete/)
})

test('a full temporary directory is reported, and nothing is imported or uploaded', async () => {
  for (const command of [`${IMPORT} < ${backup}`, `"$@" export http://127.0.0.1:1/key -p ${edge.port}`])
    assert.match(await shell(`ulimit -f 512; ${command}`, 1), /temporary file in .*\(EFBIG\): set TMPDIR/)
  assert.equal(await restored.call('DBSIZE'), 0)
})

test('an export that is cut off does not start over in the same pipe, and its output is refused', async (t) => {
  const proxy = createServer((client) => {
    const node = connect(edge.port, '127.0.0.1')
    for (const socket of [client, node]) socket.on('error', () => {})
    node.on('data', () => {
      if (node.bytesRead <= 400_000) return
      node.destroy()
      client.end()
    })
    client.pipe(node).pipe(client)
  })
  t.after(() => proxy.close())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const [file, { port }] = [scratchFile(t), proxy.address() as AddressInfo]
  const output = await shell(`"$@" export - -p ${port} > ${file}`, 1)
  assert.match(output, /ended before the snapshot was complete. The output is incomplete/)
  assert.doesNotMatch(output, /Retrying/)
  assert.match(await shell(`"$@" check ${file}`, 1), /unexpected end of data/)
})

for (const [name, port] of [
  ['export', edge.port],
  ['import', target.port],
] as const)
  test(`SIGTERM ends an ${name} whose pipe has stalled, and no file is left`, async (t) => {
    const argv = [...nodeCommand(), name, '-', '-p', String(port)]
    const child = spawn(process.execPath, argv, { env: { ...cleanEnvironment(), TMPDIR: temporary } })
    t.after(() => child.kill('SIGKILL'))
    let output = ''
    child.stderr.on('data', (text) => (output += text))
    // The backup is larger than the buffers of a pipe, so either event shows that the transfer is under way.
    if (name === 'export') await once(child.stdout, 'readable')
    else await new Promise((resolve) => child.stdin.write(readFileSync(backup), resolve))
    assert.deepEqual(readdirSync(temporary), [])
    child.kill('SIGTERM')
    const [[exitCode]] = await Promise.all([once(child, 'exit'), once(child.stderr, 'end')])
    assert.match(output, /the transfer was stopped/)
    assert.deepEqual([exitCode, await restored.call('DBSIZE')], [1, 0])
  })
