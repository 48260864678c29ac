/**
 * Key pages [Adapter]: reads all keys of a server with SCAN and DUMP, a page at a time. That is no moment in time: a key that
 * exists from start to end is read, with the value that it had at some time between them.
 */
import { type Reply, ReplyError } from '../../../resp/index.ts'
import { CURSORS_PER_SLOT } from '../../commands/keys/walk-keys.ts'
import type { DumpedKey } from '../../rdb/rdb-file.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import type { Request, Server } from './server.ts'

export interface Page {
  readonly database: number
  readonly names: readonly Buffer[]
}

export const PAGE_KEYS = 1000
/** In place of the payload of a key that does not exist. */
export const ABSENT = Buffer.alloc(0)
const NO_KEY = -2

/** Servers without PEXPIRETIME, which are older than Redis 7. */
const knowOnlyPttl = new WeakSet<Server>()

/** The number of keys by database. INFO of a mesh would count those of one node. */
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
 * `isMesh`: no key comes twice, since Redis refuses a file with a key twice. A cursor names a slot and a place in it, and the
 * place means nothing to another primary. So each page begins with a slot again, unless one slot has more keys than a page.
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
      // Behind the requests for this page, the next SCAN would make the server and this process wait for each other.
      if (cursor !== '0') replies = scan()
      // A failure is thrown when its turn comes.
      replies.catch(() => {})
      if (names.length > 0) yield { database, names }
    } while (cursor !== '0')
  }
}

/** One for each name. */
export async function dumpKeys(server: Server, page: Page): Promise<DumpedKey[]> {
  const { database, names } = page
  const isRelative = knowOnlyPttl.has(server)
  const requests: Request[] = [['SELECT', database]]
  // The time comes first: a key that expires between the two requests then has no payload, and not a payload without expiry.
  for (const name of names) requests.push([isRelative ? 'PTTL' : 'PEXPIRETIME', name], ['DUMP', name])
  if (isRelative) requests.push(['TIME'])
  const replies = await server.send(requests)
  if (replies[1] instanceof ReplyError && !isRelative) {
    knowOnlyPttl.add(server)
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

/** Of the reply to TIME. */
export function millisecondsOf(time: Reply): number {
  const [seconds, microseconds] = (time as Buffer[]).map(Number)
  return 1000 * seconds! + Math.floor(microseconds! / 1000)
}

/** How much two readings of one expiry may differ. */
export function expiryErrorMs(server: Server): number {
  return knowOnlyPttl.has(server) ? 1000 : 0
}
