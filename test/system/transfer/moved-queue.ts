/*
 * Migrates a live BullMQ queue from Redis to the mesh, following docs/operations/backup-and-migration.md. Producers and workers connect
 * through a proxy, which switches to the mesh when the import finishes, as a DNS change would.
 */
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { Queue, Worker } from 'bullmq'
import { eventually } from '../../support/eventually.ts'
import { type Cleanup, DEADLINE_MS, launch, outputOf, type RealServer, waitForOutput } from './servers.ts'

export interface MigrationResult {
  readonly addedCount: number
  /** Jobs whose `add` was acknowledged but that no worker completed. */
  readonly lost: readonly number[]
  readonly longestAddMs: number
}

const JOBS_IN_EACH_PHASE = 100

export async function moveQueue(
  cleanup: Cleanup,
  source: RealServer,
  mesh: { port: number },
): Promise<MigrationResult> {
  let { port } = source
  const sockets: net.Socket[] = []
  const proxy = net.createServer((client) => {
    const server = net.connect(port, '127.0.0.1')
    sockets.push(client, server)
    client
      .on('error', () => {})
      .pipe(server.on('error', () => {}))
      .pipe(client)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  cleanup.after(() => proxy.close())
  // By default BullMQ waits a second before reconnecting.
  const connection = {
    host: '127.0.0.1',
    port: (proxy.address() as net.AddressInfo).port,
    retryStrategy: () => 50,
  }
  const [added, done] = [[] as number[], new Set<number>()]
  const queue = new Queue('moved', { connection }).on('error', () => {})
  const worker = new Worker('moved', () => sleep(2), { connection, concurrency: 4 }).on('error', () => {})
  worker.on('completed', ({ data }) => done.add(data))
  let [isAdding, longestAddMs] = [true, 0]
  const adding = (async () => {
    for (let serial = 0; isAdding; serial++) {
      const startMs = performance.now()
      await queue.add('job', serial, serial % 10 === 0 ? { delay: 300 } : {})
      longestAddMs = Math.max(longestAddMs, performance.now() - startMs)
      added.push(serial)
      await sleep(2)
    }
  })()
  const addMore = (count = added.length + JOBS_IN_EACH_PHASE) =>
    eventually('jobs are added', () => added.length > count, DEADLINE_MS)
  await addMore()
  const command = launch('import', mesh, source.url)
  await waitForOutput(command, /Press Enter/)
  await addMore()
  command.signal('SIGUSR2')
  await outputOf(command)
  port = mesh.port
  for (const socket of sockets.splice(0)) socket.destroy()
  await addMore()
  isAdding = false
  await adding
  const lost = (): number[] => added.filter((serial) => !done.has(serial))
  await eventually('all jobs are done', () => lost().length === 0, DEADLINE_MS).catch(() => {})
  await Promise.all([worker.close(), queue.close()])
  return { addedCount: added.length, lost: lost(), longestAddMs }
}
