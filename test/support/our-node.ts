/*
 * Our node: starts this server as a child process, from source by default, or from the build with
 * HYPERCACHE_NODE=dist.
 *
 * It is started exactly as by a user, on loopback, with its own port. Tests that compare two servers can use another
 * subject: HYPERCACHE_SUBJECT=redis compares Redis with itself, which must show no difference.
 */
import { fileURLToPath } from 'node:url'
import { ChildServer } from './child-server.ts'
import { startRealRedis } from './real-redis.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))

/** The arguments that start the node, without the node binary itself. */
export function nodeCommand(isBuilt = process.env.HYPERCACHE_NODE === 'dist'): string[] {
  return isBuilt ? [`${root}dist/src/main.js`] : ['--import', 'tsx', `${root}src/main.ts`]
}

export function startOurNode(flags: readonly string[] = []): Promise<ChildServer> {
  return ChildServer.start('hypercache', process.execPath, (port) => [
    ...nodeCommand(),
    'start',
    '--port',
    String(port),
    '--bind',
    '127.0.0.1',
    // A single node unless the flags say otherwise: its bus port may be in use.
    '--mesh',
    'no',
    // As redis-server, also when the tests run in a container.
    ...['--maxmemory', '0'],
    ...flags,
  ])
}

/** The server under test: ours, or a second Redis when the tests themselves are tested. */
export function startSubject(flags: readonly string[] = []): Promise<ChildServer> {
  return process.env.HYPERCACHE_SUBJECT === 'redis' ? startRealRedis(flags) : startOurNode(flags)
}
