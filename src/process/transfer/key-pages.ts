/**
 * Reads all keys from a server with SCAN and DUMP, one page at a time. This is not a point-in-time snapshot: a key that
 * exists throughout the scan is returned with a value that it had at some point during it.
 */
import { type Reply, ReplyError } from '../../../resp/index.ts'
import { CURSORS_PER_SLOT } from '../../redis/commands/keys/scan-keys.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import type { DumpedKey } from '../../store/rdb/rdb-file.ts'
import type { Request, Server } from './server.ts'

export interface Page {
  readonly database: number
  readonly names: readonly Buffer[]
}

export const PAGE_KEYS = 1000
/** Sentinel payload for a key that does not exist. */
export const ABSENT = Buffer.alloc(0)
const NO_KEY = -2

/** Servers without PEXPIRETIME, which are older than Redis 7. */
const pttlOnlyServers = new WeakSet<Server>()

/** Returns the key count per database. Uses DBSIZE, because INFO only counts one node's keys. */
export async function sizesOfMesh(mesh: Server): Promise<Map<number, number>> {
  const databases = Array.from({ length: DATABASE_COUNT }, (_, database) => database)
  const replies = await mesh.send(databases.flatMap((database) => [['SELECT', database], ['DBSIZE']]))
  const sizes = databases.map((at) => [at, mesh.expect(replies[2 * at + 1]!, 'DBSIZE') as number] as const)
  return new Map(sizes.filter(([, count]) => count > 0))
}

export async function sizesOfRedis(server: Server): Promise<Map<number, number>> {
  if ((await server.info('server')).has('hypercache_version')) return sizesOfMesh(server)
  const lines = [...(await server.info('keyspace'))].filter(([name]) => /^db\d+$/.test(name))
  return new Map(lines.map(([name, text]) => [Number(name.slice(2)), Number(/keys=(\d+)/.exec(text)?.[1])]))
}

export function sum(counts: Iterable<number>): number {
  return [...counts].reduce((total, count) => total + count, 0)
}

/**
 * Scans the databases. With `isMesh`, no key is returned twice. A mesh cursor encodes a slot and a position within it,
 * and the position is meaningless after a primary change. Each page therefore restarts at a slot boundary, unless a
 * single slot has more keys than a page.
 */
export async function* pagesOf(
  server: Server,
  databases: Iterable<number>,
  isMesh: boolean,
): AsyncIterable<Page> {
  for (const database of databases) {
    let seen = new Set<string>()
    let cursor = '0'
    const scan = (): Promise<Reply[]> =>
      server.send([
        ['SELECT', database],
        ['SCAN', cursor, 'COUNT', PAGE_KEYS],
      ])
    let replies = scan()
    do {
      const [, reply] = await replies
      let [next, names] = server.expect(reply!, 'SCAN') as [Buffer | string, Buffer[]]
      if (isMesh) {
        const slotStart = Number(next) - (Number(next) % CURSORS_PER_SLOT)
        const texts = names.map((name) => name.toString('latin1'))
        names = names.filter((_, at) => !seen.has(texts[at]!))
        if (slotStart > Number(cursor)) [next, seen] = [String(slotStart), new Set()]
        for (const text of texts) seen.add(text)
      }
      cursor = String(next)
      // Prefetch the next page. Sending SCAN after this page's requests would make the server and this process wait for
      // each other.
      if (cursor !== '0') replies = scan()
      // Avoid an unhandled rejection. The error is thrown when the promise is awaited.
      replies.catch(() => {})
      if (names.length > 0) yield { database, names }
    } while (cursor !== '0')
  }
}

/** Returns one result per name, with the payload ABSENT for missing keys. */
export async function dumpKeys(server: Server, page: Page): Promise<DumpedKey[]> {
  const { database, names } = page
  const isRelative = pttlOnlyServers.has(server)
  const requests: Request[] = [['SELECT', database]]
  // Read the expiry first, so that a key expiring between the two requests has no payload, instead of a payload without
  // an expiry.
  for (const name of names) requests.push([isRelative ? 'PTTL' : 'PEXPIRETIME', name], ['DUMP', name])
  if (isRelative) requests.push(['TIME'])
  const replies = await server.send(requests)
  if (replies[1] instanceof ReplyError && !isRelative) {
    pttlOnlyServers.add(server)
    return dumpKeys(server, page)
  }
  const baseMs = isRelative ? millisecondsOf(server.expect(replies.at(-1)!, 'TIME')) : 0
  return names.map((name, at) => {
    const timeMs = server.expect(replies[1 + 2 * at]!, 'PTTL') as number
    const payload = server.expect(replies[2 + 2 * at]!, 'DUMP') as Buffer | null
    const expiryMs = timeMs < 0 ? 0 : baseMs + timeMs
    return { database, name, expiryMs, payload: timeMs === NO_KEY ? ABSENT : (payload ?? ABSENT) }
  })
}

/** Converts a TIME reply to milliseconds. */
export function millisecondsOf(time: Reply): number {
  const [seconds, microseconds] = (time as Buffer[]).map(Number)
  return 1000 * seconds! + Math.floor(microseconds! / 1000)
}

/** How much two readings of the same expiry time may differ. */
export function expiryToleranceMs(server: Server): number {
  return pttlOnlyServers.has(server) ? 1000 : 0
}
