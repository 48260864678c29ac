/*
 * Rotates the CA and certificates of three real nodes while existing clients are active and new ones keep connecting.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import tls from 'node:tls'
import { Redis } from 'ioredis'
import { Authority, CertificateFiles, type Identity } from '../../support/certificates.ts'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { RespSocket } from '../../support/resp-socket.ts'

const OPERATIONS_PER_SECOND = 5000
const ROUND_MS = 20

test('certificates and their CA are rotated on three nodes under load, and no operation fails', async (t) => {
  const [oldCa, newCa] = [new Authority('old'), new Authority('new')]
  const files = [0, 1, 2].map(() => new CertificateFiles(oldCa))
  const firstPort = await freePorts(3)
  const ports = files.map((_, i) => firstPort + i)
  const mesh = await MeshProcesses.start(
    3,
    [],
    files.map(({ flags }, i) => [...flags, '--tls-port', `${ports[i]}`]),
  )
  t.after(() => mesh.kill())
  const ca = [oldCa.cert, newCa.cert]
  const [oldClient, newClient] = [oldCa.issue(), newCa.issue()]
  let client = oldClient
  /** The CA of the node's certificate, and the reply to a write. */
  const visit = async (port: number, identity: Identity): Promise<string> => {
    const socket = tls.connect({ host: '127.0.0.1', port, ca, ...identity })
    await once(socket, 'secureConnect')
    const { issuer } = socket.getPeerCertificate()
    const { value } = await new RespSocket(socket)
      .call('SET', `visit:${port}`, 'x')
      .finally(() => socket.destroy())
    return `${issuer.CN} ${value}`
  }
  const allSay = (identity: Identity, wanted: RegExp): Promise<void> =>
    eventually(
      `${wanted}`,
      async () =>
        (await Promise.all(ports.map((port) => visit(port, identity)))).every((text) => wanted.test(text)),
      30_000,
    )
  // Automatic reconnection would mask a closed connection.
  const steady = ports.map(
    (port) => new Redis({ host: '127.0.0.1', port, tls: { ca, ...client }, retryStrategy: null }),
  )
  t.after(() => steady.map((one) => one.disconnect()))
  const failures: unknown[] = []
  const pending: Promise<unknown>[] = []
  const watch = (operation: Promise<unknown>): unknown =>
    pending.push(operation.catch((error) => failures.push(error)))
  let [isOver, count] = [false, 0]
  let visits: Promise<unknown> = Promise.resolve()
  const startMs = Date.now()
  const load = async (): Promise<void> => {
    for (let round = 0; !isOver; round++) {
      for (; count < ((Date.now() - startMs) * OPERATIONS_PER_SECOND) / 1000; count++)
        watch(steady[count % 3]!.incr(`n:${count % 100}`))
      visits = Promise.all([
        visits,
        visit(ports[round % 3]!, client).then((text) => assert.match(text, / OK$/)),
      ])
      watch(visits)
      await sleep(ROUND_MS)
    }
  }
  const loading = load()
  try {
    for (const one of files) one.trust(oldCa, newCa)
    await allSay(newClient, /^old OK/)
    client = newClient
    await visits
    for (const one of files) one.write(newCa.issue())
    await allSay(newClient, /^new OK/)
    for (const one of files) one.trust(newCa)
    await allSay(oldClient, /^new ERR the client certificate is not valid/)
  } finally {
    isOver = true
  }
  await loading
  await Promise.all(pending)
  assert.deepEqual(failures, [])
  const counters = await steady[0]!.mget(Array.from({ length: 100 }, (_, i) => `n:${i}`))
  assert.equal(
    counters.reduce((sum, one) => sum + Number(one), 0),
    count,
  )
  t.diagnostic(
    `${count} operations and ${pending.length - count} new connections in ${Date.now() - startMs} ms`,
  )
})
