/* Tests `hypercache exec`. The recipes for test runners are in test/system/embedding/package.test.ts. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { Redis as Upstash } from '@upstash/redis'
import { Redis } from 'ioredis'
import { cleanEnvironment } from '../../support/environment.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { RespSocket } from '../../support/resp-socket.ts'

const IS_WINDOWS = process.platform === 'win32'
const POSIX = { skip: IS_WINDOWS && 'Windows has no signals', timeout: 120_000 }
const PRINT_ARGUMENTS = 'console.log(JSON.stringify(process.argv.slice(1)))'
const ARGUMENTS = ['--help', '--', 'a b', '', '"&x', '%PATH%', '$HOME', 'c:\\d\\']
const STAY_ALIVE = 'console.log(JSON.stringify(process.env)); setTimeout(() => {}, 300_000)'

const script = (code: string): string[] => ['--', process.execPath, '-e', code]

function exec(
  context: TestContext,
  args: readonly string[],
  variables: NodeJS.ProcessEnv = {},
  detached = false,
) {
  const env = { ...cleanEnvironment(), ...variables }
  const child = spawn(process.execPath, [...nodeCommand(), 'exec', ...args], { env, detached })
  context.after(() => child.kill('SIGKILL'))
  const output = { stdout: '', stderr: '' }
  child.stdout.on('data', (chunk) => (output.stdout += chunk))
  child.stderr.on('data', (chunk) => (output.stderr += chunk))
  return {
    child,
    output,
    /** The command shares the output pipes, so this also waits for its exit. */
    result: once(child, 'close').then(([code]) => ({ code, ...output })),
    async environment(): Promise<Record<string, string>> {
      await eventually(
        () => `the command starts: ${output.stderr}`,
        () => output.stdout.includes('\n'),
        60_000,
      )
      return JSON.parse(output.stdout)
    },
  }
}

function temporaryDirectory(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache exec-'))
  context.after(() => rmSync(directory, { recursive: true }))
  return directory
}

async function call(url: string, command: string, ...args: string[]): Promise<unknown> {
  const client = new Redis(url, { retryStrategy: null })
  return client.call(command, ...args).finally(() => client.disconnect())
}

test('passes on arguments, input and the exit code, and prints nothing itself', async (t) => {
  const code = `${PRINT_ARGUMENTS}; process.stdin.pipe(process.stderr); process.exitCode = 7`
  const { child, result } = exec(t, [
    '--slowlog-max-len',
    `${2n ** 63n - 1n}`,
    ...script(code),
    '--',
    ...ARGUMENTS,
  ])
  child.stdin.end('input')
  assert.deepEqual(await result, { code: 7, stdout: `${JSON.stringify(ARGUMENTS)}\n`, stderr: 'input' })
})

test('parallel runs have separate meshes, configured only by their flags', async (t) => {
  const inherited = {
    REDIS_URL: 'redis://real',
    UPSTASH_REDIS_REST_URL: 'https://real',
    HYPERCACHE_SEEDS: 'real:1',
  }
  const [one, three] = await Promise.all([
    exec(
      t,
      ['--mesh', 'no', '--http', 'no', '--maxmemory', '50mb', ...script(STAY_ALIVE)],
      inherited,
    ).environment(),
    exec(t, [
      '--nodes',
      '3',
      '--requirepass',
      'p@ss,word',
      '--read-consistency',
      'quorum',
      '--failover-timeout',
      '2000',
      ...script(STAY_ALIVE),
    ]).environment(),
  ])
  assert.deepEqual(
    [three.KV_REST_API_URL, three.KV_REST_API_TOKEN],
    [three.UPSTASH_REDIS_REST_URL, three.UPSTASH_REDIS_REST_TOKEN],
  )
  await new Upstash({ url: three.UPSTASH_REDIS_REST_URL!, token: three.UPSTASH_REDIS_REST_TOKEN! }).set(
    'k',
    'v',
  )
  const urls = [...new Set(three.REDIS_URLS!.split(','))]
  assert.deepEqual(await Promise.all(urls.map((url) => call(url, 'GET', 'k'))), ['v', 'v', 'v'])
  assert.equal(await call(one.REDIS_URL!, 'GET', 'k'), null)
  assert.match(String(await call(one.REDIS_URL!, 'INFO', 'memory')), /maxmemory:52428800/)
  assert.equal(new URL(three.REDIS_URL!).username, 'default', 'redis-cli needs a user name')
  assert.equal(one.REDIS_URLS, one.REDIS_URL)
  assert.ok(!one.UPSTASH_REDIS_REST_URL)
})

test('forwards signals, and serves until the command has exited', POSIX, async (t) => {
  const signals = ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGUSR1'] as const
  const handlers = signals.map((signal) => `process.on('${signal}', console.error);`).join('')
  const { child, environment, output, result } = exec(t, script(handlers + STAY_ALIVE))
  const { REDIS_URL } = await environment()
  for (const signal of signals) {
    child.kill(signal)
    await eventually(`${signal} arrives`, () => output.stderr.includes(signal))
  }
  assert.equal(await call(REDIS_URL!, 'SET', 'k', 'v'), 'OK')
  child.kill('SIGHUP')
  assert.equal((await result).code, 129)
})

test('does not repeat a SIGINT that was sent to the whole process group', POSIX, async (t) => {
  const handler = `process.on('SIGINT', () => process.stderr.write('i'));`
  const { child, environment, output, result } = exec(t, script(handler + STAY_ALIVE), {}, true)
  const { REDIS_URL } = await environment()
  for (const [index, target] of [-child.pid!, -child.pid!, child.pid!].entries()) {
    process.kill(target, 'SIGINT')
    await eventually('SIGINT arrives', () => output.stderr.length > index)
    // After these round trips, exec has handled the signal too.
    await call(REDIS_URL!, 'PING')
  }
  child.kill('SIGTERM')
  assert.equal((await result).stderr, 'iii')
})

test('neither the node nor the command survives SIGKILL', POSIX, async (t) => {
  const { child, environment, result } = exec(t, script(STAY_ALIVE))
  const { REDIS_URL } = await environment()
  const client = await RespSocket.connect(Number(new URL(REDIS_URL!).port))
  await client.call('PING')
  child.kill('SIGKILL')
  await result
  assert.ok(await client.closed())
})

test('reports a missing command and invalid arguments', async (t) => {
  const cases = [
    ['--loglevel notice -- no-such-command', 127, /ready to accept.*no-such-command: command not found/s],
    ['npm test', 2, /needs a command after --/],
    ['--nodes 0 --maxmemroy 1 --mesh no -- npm', 2, /--maxmemroy: unknown flag.*--nodes: .*--mesh: /s],
  ] as const
  for (const [line, expectedCode, message] of cases) {
    const { code, stderr, stdout } = await exec(t, line.split(' ')).result
    assert.match(stderr, message)
    assert.deepEqual({ code, stdout }, { code: expectedCode, stdout: '' })
  }
})

if (IS_WINDOWS) {
  test('runs a .cmd shim with its arguments intact', async (t) => {
    const shim = join(temporaryDirectory(t), 'shim')
    writeFileSync(`${shim}.cmd`, `@"${process.execPath}" -e "${PRINT_ARGUMENTS}" -- %*\r\n`)
    const { stdout } = await exec(t, ['--', shim, ...ARGUMENTS]).result
    assert.deepEqual(JSON.parse(stdout), ARGUMENTS)
  })
} else {
  test('exits with 126 if the command is not executable', async (t) => {
    assert.equal((await exec(t, ['--', temporaryDirectory(t)]).result).code, 126)
  })
}
