/*
 * Runs two production builds of examples/nextjs, from the packed package and as standalone output. Each has its own embedded edge
 * node, and one is 80 ms away from the mesh.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { type Packed, pack, ROOT } from '../../support/packed.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { Launched } from '../process/launched.ts'
import { EMBEDDED_APP, EMBEDDED_APP_OUTPUT, findProgram } from './application.ts'

const EXAMPLE = 'examples/nextjs'
/** The `maxStaleness` of the example. */
const BOUND_MS = 1000
/** A page that is cached as a whole, and one that only calls a cached function. */
const PATHS = ['/', '/live']
const DEADLINE_MS = 60_000

/** Routes that only this test needs. */
const TEST_ROUTES = {
  embedded: `import { useEmbeddedNode } from './embedded-app.mjs'
    export const POST = async () => new Response(await useEmbeddedNode())`,
  revalidate: `import { revalidatePath, revalidateTag } from 'next/cache'
    export async function POST(request) {
      const how = await request.text()
      if (how.startsWith('/')) revalidatePath(how)
      else revalidateTag('prices', how === 'now' ? { expire: 0 } : how)
      return new Response(null, { status: 204 })
    }`,
}

class Server {
  readonly launched: Launched
  readonly #port: number
  readonly #edgePort: number

  constructor(output: string, port: number, edgePort: number, environment: Record<string, string>) {
    const ports = { HOSTNAME: '127.0.0.1', PORT: `${port}`, EDGE_PORT: `${edgePort}` }
    this.launched = new Launched([join(output, 'server.js')], { ...environment, ...ports }, [
      process.execPath,
    ])
    this.#port = port
    this.#edgePort = edgePort
  }

  /** Returns the price and the time at which it was read from the database. */
  async read(path: string): Promise<string> {
    const response = await this.get(path)
    const text = await response.text()
    return (
      /The price is (\d+, as of [^<]*Z)/.exec(text)?.[1] ??
      assert.fail(`${response.status} ${text}${this.launched.stderr}`)
    )
  }

  get(path: string): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.#port}${path}`)
  }

  async priceAt(path: string): Promise<number> {
    return Number.parseInt(await this.read(path), 10)
  }

  async post(route: string, body: string): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.#port}/api/${route}`, { method: 'POST', body })
  }

  async callEdge(...args: string[]): Promise<string> {
    const socket = await RespSocket.connect(this.#edgePort)
    const { type, value } = await socket.call(...args).finally(() => socket.destroy())
    assert.notEqual(type, 'error', String(value))
    return String(value)
  }

  /** Waits until both pages are served without a request to the mesh. */
  async warm(): Promise<void> {
    const forwardedCount = async () =>
      /mesh_requests_forwarded:\d+/.exec(await this.callEdge('INFO', 'mesh'))![0]
    const readAll = async () =>
      String([await forwardedCount(), ...(await Promise.all(PATHS.map((path) => this.read(path))))])
    const isWarm = async () => (await readAll()) === (await readAll())
    await eventually(
      () => `local hits: ${this.launched.stderr}`,
      () => isWarm(),
      DEADLINE_MS,
    )
  }
}

/** Returns the directories of two standalone builds, which have no access to the project's node_modules. */
async function buildTwice(packed: Packed, next: string): Promise<string[]> {
  const project = packed.install()
  cpSync(ROOT + EXAMPLE, project, { recursive: true })
  // Turbopack follows no symbolic link out of the project.
  cpSync(join(next, '../../../..'), join(project, 'node_modules'), {
    recursive: true,
    verbatimSymlinks: true,
    force: false,
  })
  for (const [name, code] of Object.entries(TEST_ROUTES)) {
    mkdirSync(join(project, 'app/api', name))
    writeFileSync(join(project, 'app/api', name, 'route.js'), code)
  }
  cpSync(EMBEDDED_APP, join(project, 'app/api/embedded/embedded-app.mjs'))
  // MESH CHAOS provides the distance and the partition.
  const client = join(project, 'cache/client.js')
  writeFileSync(client, readFileSync(client, 'utf8').replace('edge: true,', "$& enableDebugCommand: 'yes',"))
  const outputs = ['first', 'second'].map((name) => `${project}-${name}`)
  for (const output of outputs) {
    const env = { ...packed.env, NEXT_TELEMETRY_DISABLED: '1' }
    await promisify(execFile)(process.execPath, ['node_modules/next/dist/bin/next', 'build'], {
      cwd: project,
      env,
    })
    await promisify(execFile)('npm', ['run', 'postbuild'], { cwd: project, env })
    renameSync(join(project, '.next/standalone'), output)
  }
  rmSync(project, { recursive: true })
  return outputs
}

async function deploy(t: TestContext, next: string) {
  const packed = pack()
  const servers: Server[] = []
  t.after(async () => {
    for (const { launched } of servers) process.kill(launched.pid, 'SIGKILL')
    await Promise.all(servers.map(({ launched }) => launched.exited))
    packed.remove()
  })
  const outputs = await buildTwice(packed, next)
  const mesh = await MeshProcesses.start(3)
  t.after(() => mesh.kill())
  const priceFile = `${outputs[0]}.price`
  const environment = { MESH_SEEDS: mesh.members.map(({ bus }) => bus).join(','), PRICE_FILE: priceFile }
  for (const output of outputs) {
    const server = new Server(output, await freePort(), await freePort(), environment)
    servers.push(server)
    const isUp = () =>
      server
        .read('/')
        .then(() => server.callEdge('GET', 'k'))
        .then(
          () => true,
          () => false,
        )
    await eventually(() => `the server starts: ${server.launched.stderr}`, isUp, DEADLINE_MS)
  }
  const [near, far] = servers as [Server, Server]
  return { far, mesh, near, priceFile }
}

const next = findProgram('next')

test('two Next.js servers share their cache and its invalidations', {
  skip: next === undefined && 'SKIPPED: Next.js is not installed',
  timeout: 900_000,
}, async (t) => {
  const { far, mesh, near, priceFile } = await deploy(t, next!)
  const moveFarAway = () => far.callEdge('MESH', 'CHAOS', 'DELAY', '80', '80')
  await moveFarAway()
  let price = 10

  /** Changes the price while `fault` lasts, and reads at both servers as soon as the bound has passed. */
  async function assertBoundHolds(
    fault: () => unknown,
    beforeReads: () => unknown = () => {},
  ): Promise<void> {
    for (const server of [near, far]) await server.warm()
    await fault()
    price++
    await eventually(
      'an acknowledged invalidation',
      async () => (await near.post('price', `${price}`)).ok,
      DEADLINE_MS,
    )
    await sleep(BOUND_MS)
    const reads = [near, far].flatMap((server) => PATHS.map((path) => server.priceAt(path)))
    await beforeReads()
    assert.deepEqual(await Promise.all(reads), Array(reads.length).fill(price))
    for (const server of [near, far])
      for (const path of PATHS) assert.equal(await server.priceAt(path), price)
  }

  await t.test('an embedded node in a route runs scripts and serves the web UI', async () => {
    assert.equal(await (await near.post('embedded', '')).text(), EMBEDDED_APP_OUTPUT)
  })

  await t.test('the scripts of a page are served', async () => {
    const [script] = /\/_next\/static\/[^"]+\.js/.exec(await (await near.get('/')).text())!
    assert.equal((await near.get(script)).status, 200)
  })

  await t.test('an invalidation reaches both servers within the bound', () => assertBoundHolds(() => {}))

  for (const how of ['now', 'max', ...PATHS])
    await t.test(`Next.js revalidates the other server's pages: ${how}`, async () => {
      await far.warm()
      writeFileSync(priceFile, `${++price}`)
      assert.equal(await far.priceAt('/live'), price - 1)
      await near.post('revalidate', how)
      for (const path of how.startsWith('/') ? [how] : PATHS)
        await eventually(`the new price at ${path}`, async () => (await far.priceAt(path)) === price)
      await near.post('price', `${price}`)
      await sleep(BOUND_MS)
    })

  await t.test('the bound holds while the distant server is suspended', () =>
    assertBoundHolds(
      () => process.kill(far.launched.pid, 'SIGSTOP'),
      () => process.kill(far.launched.pid, 'SIGCONT'),
    ),
  )

  await t.test('the bound holds during and after a partition', async () => {
    await assertBoundHolds(() =>
      far.callEdge('MESH', 'CHAOS', 'PARTITION', ...mesh.members.map(({ name }) => name)),
    )
    await far.callEdge('MESH', 'CHAOS', 'CLEAR')
    await moveFarAway()
    await far.warm()
    for (const path of PATHS) assert.equal(await far.priceAt(path), price)
  })

  await t.test('the bound holds across a kill of the primary', async () => {
    const [primary] = await mesh.primaryAndReplicas()
    await assertBoundHolds(() => primary.kill())
  })
})
