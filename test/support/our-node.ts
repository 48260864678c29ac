/*
 * Starts HyperCache as a child process: from source by default, or from the build with HYPERCACHE_NODE=dist.
 *
 * It is started the way a user would start it, on a free loopback port. In differential tests, HYPERCACHE_SUBJECT=redis
 * compares Redis with itself instead, which must show no differences.
 */
import { fileURLToPath } from 'node:url'
import { ChildServer } from './child-server.ts'
import { startRealRedis } from './real-redis.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))

/** The arguments that start the node, without the node binary itself. */
export function nodeCommand(isBuilt = process.env.HYPERCACHE_NODE === 'dist'): string[] {
  return [isBuilt ? `${root}dist/src/main.js` : `${root}src/main.ts`]
}

/** `command` is the program and the arguments that run `hypercache`. */
export function startOurNode(
  flags: readonly string[] = [],
  command: readonly string[] = [process.execPath, ...nodeCommand()],
): Promise<ChildServer> {
  return ChildServer.start('hypercache', command[0]!, (port) => [
    ...command.slice(1),
    'start',
    '--port',
    String(port),
    '--bind',
    '127.0.0.1',
    // Standalone unless the flags override it, since the bus port may be in use.
    '--mesh',
    'no',
    // No memory limit, like redis-server, even when the tests run in a container.
    ...['--maxmemory', '0'],
    ...flags,
  ])
}

/** The server under test: ours, or a second Redis when the tests themselves are tested. */
export function startSubject(flags: readonly string[] = []): Promise<ChildServer> {
  return process.env.HYPERCACHE_SUBJECT === 'redis' ? startRealRedis(flags) : startOurNode(flags)
}
