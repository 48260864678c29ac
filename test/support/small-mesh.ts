/*
 * A memory-constrained mesh like that of compose.yaml: three persistent nodes with `maxmemory 128mb`, killed above 512
 * MB RSS.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { MALLOC_ENVIRONMENT } from '../../src/runtime/tuning/malloc.ts'
import { MemoryWatcher } from './memory-watcher.ts'
import { type MeshMember, MeshProcesses } from './mesh-processes.ts'
import { encodeRequest, type Reply } from './reply.ts'
import type { RespSocket } from './resp-socket.ts'

export const MB = 2 ** 20
const DEADLINE_MS = 120_000
const LAST_REPLY = '$7\r\nthe end\r\n'

export interface UnparsedReplies {
  readonly startsWithError: boolean
  readonly bytes: number
}

export class SmallMesh {
  readonly mesh: MeshProcesses
  readonly watcher: MemoryWatcher
  readonly #directories: readonly string[]
  #client: RespSocket | undefined
  #replica: MeshMember | undefined

  private constructor(mesh: MeshProcesses, directories: readonly string[]) {
    this.mesh = mesh
    this.watcher = new MemoryWatcher(mesh, 512 * MB)
    this.#directories = directories
  }

  /** The nodes and their files are removed when the test ends. */
  static async start(t: TestContext, placement: 'single-primary' | 'sharded'): Promise<SmallMesh> {
    const root = mkdtempSync(join(tmpdir(), 'hypercache-small-'))
    const directories = [1, 2, 3].map((number) => mkdtempSync(join(root, `${number}-`)))
    const flags = ['--placement', placement, '--maxmemory', '128mb', '--appendonly', 'yes']
    const nodeFlags = directories.map((directory) => ['--dir', directory])
    const small = new SmallMesh(
      await MeshProcesses.start(3, flags, nodeFlags, MALLOC_ENVIRONMENT),
      directories,
    )
    t.after(async () => {
      small.watcher.stop()
      await small.mesh.kill()
      rmSync(root, { recursive: true })
    })
    return small
  }

  /** Pipelines the requests through a replica of key `k` and returns the last reply. Asserts that all nodes survive. */
  async send(name: string, requests: Iterable<readonly string[]>): Promise<Reply> {
    if (this.#client?.isClosed !== false) this.#client = await (await this.mesh.byRank())[1]!.connect()
    const encoded = [...requests].map((request) => encodeRequest(request))
    for (const bytes of encoded) this.#client.send(bytes)
    const replies = await this.#client.take(encoded.length, DEADLINE_MS)
    this.assertAlive(name)
    return replies[encoded.length - 1] ?? { type: 'closed', value: 'closed' }
  }

  /**
   * Like `send`, but on a new connection and without parsing replies, for payloads so large that parsing would dominate
   * the test.
   */
  async sendUnparsed(name: string, requests: Iterable<readonly string[]>): Promise<UnparsedReplies> {
    this.#replica ??= (await this.mesh.byRank())[1]!
    const socket = net.connect(this.#replica.port, '127.0.0.1')
    const replies = { startsWithError: false, bytes: 0 }
    let tail = ''
    socket.on('data', (chunk: Buffer) => {
      if (replies.bytes === 0) replies.startsWithError = chunk.toString('latin1', 0, 1) === '-'
      replies.bytes += chunk.length
      tail = (tail + chunk.subarray(-LAST_REPLY.length).toString('latin1')).slice(-LAST_REPLY.length)
      if (tail === LAST_REPLY) socket.destroy()
    })
    for (const args of [...requests, ['ECHO', 'the end']])
      socket.write(
        `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`,
        'latin1',
      )
    // A node may close the connection: after a request that is too long, or a write with an unknown outcome.
    await once(socket, 'close').catch(() => {})
    this.assertAlive(name)
    return replies
  }

  call(...request: string[]): Promise<Reply> {
    return this.send(request[0]!, [request])
  }

  assertAlive(after: string): void {
    this.watcher.poll()
    const message = `after ${after}: ${this.watcher.describe()}`
    assert.deepEqual([[...this.watcher.killed], this.mesh.running.length], [[], 3], message)
    for (const { server } of this.mesh.members)
      assert.doesNotMatch(server.output, /unhandled|uncaught|unexpected error|because of a bug/i, message)
  }

  /** Kills all nodes, and starts them from their files. */
  async restart(): Promise<void> {
    this.assertAlive('the last request')
    await this.mesh.kill()
    const seeds = this.mesh.members.map(({ bus }) => bus)
    await Promise.all(this.mesh.members.map((member) => member.start(seeds)))
    await this.mesh.formed(3, DEADLINE_MS)
    this.assertAlive('the restart')
  }

  /** Kills one node, and starts it without its files. */
  async replace(member: MeshMember): Promise<void> {
    await member.kill()
    rmSync(this.#directories[this.mesh.members.indexOf(member)]!, { recursive: true })
    await this.mesh.restart(member)
    await this.mesh.formed(3, DEADLINE_MS)
    this.assertAlive('the transfer to an empty node')
  }
}
