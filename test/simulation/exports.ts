/* Exports in a simulated mesh, and a bank workload whose exports are audited like any other read. */
import { QUEUED_BYTES_MAX, SnapshotExport } from '../../src/node/standalone/snapshot-export.ts'
import { type Reply, ReplyParser } from '../support/reply.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'
import { NodeHarness } from '../unit/commands/node-harness.ts'
import { type LoadedFile, loadFile } from '../unit/rdb/loaded-file.ts'
import { Bank } from './bank.ts'
import { type Accounts, checkBalances, ledgerIn, ledgerLineOf, pick } from './bank-accounts.ts'
import type { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import type { Operation } from './history.ts'
import type { Workload } from './workload.ts'

const EXPORT_SALT = -23

/** Runs SYNC on a node, with a client that the test can stall or disconnect. */
export class SimulatedExport {
  isStalled = false
  isConnected = true
  /** The loaded file, an error message, or undefined while the export is running. */
  result: LoadedFile | string | undefined

  constructor({ mesh, node }: DataNode) {
    const chunks: Buffer[] = []
    const client = {
      isConnected: () => this.isConnected,
      queuedBytes: () => (this.isStalled ? QUEUED_BYTES_MAX + 1 : 0),
      write: (bytes: Buffer) => void chunks.push(bytes),
      end: (error?: string) => {
        this.result = error ?? loadFile(Buffer.concat(chunks))
      },
    }
    new SnapshotExport(node.snapshotSource, client, { soon: mesh.soon, after: mesh.clock.after }).start()
  }
}

/** Starts an export at a random node about twice a second while the faults last. Most clients stall for a while. */
export class ExportedBank extends Bank {
  readonly #exports: { readonly startMs: number; readonly job: SimulatedExport }[] = []
  readonly #restored = new NodeHarness()
  #isOver = false

  get completedCount(): number {
    return this.#exports.filter(({ job }) => typeof job.result === 'object').length
  }

  override watch(mesh: DataMesh): void {
    super.watch(mesh)
    const { world } = mesh
    const random = new SimulatedRandom(mesh.options.seed, EXPORT_SALT)
    const start = (): void => {
      if (this.#isOver) return
      world.at(world.nowMs + 1000 * random.random(), start)
      if (mesh.up.length === 0) return
      const job = new SimulatedExport(pick(mesh.up, () => random.random()))
      job.isStalled = true
      world.at(world.nowMs + 3000 * random.random() ** 3, () => {
        job.isStalled = false
      })
      this.#exports.push({ startMs: world.nowMs, job })
    }
    start()
  }

  override onFaultsHealed(mesh: DataMesh): void {
    this.#isOver = true
    super.onFaultsHealed(mesh)
  }

  override check(history: readonly Operation[]): ReturnType<Workload['check']> {
    const violations = [...super.check(history).violations]
    for (const { job, startMs } of this.#exports) {
      if (typeof job.result === 'string' && job.result.includes('bug')) violations.push(job.result)
      if (typeof job.result !== 'object') continue
      this.#restore(job.result)
      for (const accounts of this.branches) {
        // This branch spans several slots, so a per-slot export need not be consistent for it.
        if (accounts.prefix === 'south:' && job.result.consistency === 'per-slot') continue
        const violation = this.#audit(accounts, history, startMs)
        if (violation !== undefined)
          violations.push(`the export of ${startMs}, ${accounts.prefix} ${violation}`)
      }
    }
    return { violations, undecided: [] }
  }

  #restore({ keys }: LoadedFile): void {
    this.#restored.run('FLUSHALL')
    for (const { name, payload } of keys.values())
      this.#restored.run('RESTORE', name.toString('latin1'), '0', payload.toString('latin1'))
  }

  #audit({ prefix, reads }: Accounts, history: readonly Operation[], startMs: number): string | undefined {
    const ledgers = [`LRANGE ${prefix}g0 0 -1`, `LRANGE ${prefix}g1 0 -1`, `XRANGE ${prefix}x0 - +`]
    const replies = [...reads, ...ledgers].map((line) => {
      const parser = new ReplyParser()
      parser.feed(Buffer.from(this.#restored.run(...line.split(' ')), 'latin1'))
      return parser.next()!
    })
    const problem = checkBalances(replies)
    if (problem !== undefined) return problem
    const exported = new Set(ledgerIn(replies))
    const operations = history.filter(({ args }) => args.some((arg) => arg.includes(prefix)))
    for (const { outcome, returnedMs, args } of operations) {
      const line = ledgerLineOf(args)
      if (line !== undefined && outcome === 'done' && returnedMs < startMs && !exported.has(line))
        return `lacks the acknowledged transfer ${line}`
    }
    const lastAudit = operations.at(-1)!
    if (lastAudit.outcome !== 'done') return undefined
    const surviving = new Set(ledgerIn(lastAudit.reply!.value as Reply[]))
    const rolledBack = [...exported].find((line) => !surviving.has(line))
    return rolledBack && `has the transfer ${rolledBack}, which was rolled back`
  }
}
