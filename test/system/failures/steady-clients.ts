/*
 * Clients that send a steady sequence of reads, writes and increments through every node while nodes join and leave.
 *
 * Clients of the remaining nodes must be unaffected, so any error, nil for an existing key, or value that was never
 * written is a violation.
 */
import assert from 'node:assert/strict'
import type { MeshMember } from '../../support/mesh-processes.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

const KEYS = 2000
const BATCH_SIZE = 200
const VIOLATIONS_MAX = 200
/** Delay between a client's requests, so the nodes are loaded but not saturated. */
const THINK_TIME_MS = 2

interface Worker {
  isOver: boolean
  readonly running: Promise<void>
}

export class SteadyClients {
  doneCount = 0
  errorCount = 0
  wrongCount = 0
  longestMs = 0
  readonly violations: string[] = []
  readonly #clientsPerNode: number
  readonly #workers = new Map<MeshMember, Worker[]>()
  readonly #sums: number[] = []

  constructor(clientsPerNode: number) {
    this.#clientsPerNode = clientsPerNode
  }

  async fill(member: MeshMember): Promise<void> {
    const client = await member.connect()
    for (let from = 0; from < KEYS; from += BATCH_SIZE) {
      for (let i = from; i < from + BATCH_SIZE; i++) client.command('SET', `key:${i}`, `value:${i}`)
      for (const { value } of await client.take(BATCH_SIZE))
        if (value !== 'OK') throw new Error(String(value))
    }
    client.destroy()
  }

  async attach(member: MeshMember): Promise<void> {
    const clients = await Promise.all(Array.from({ length: this.#clientsPerNode }, () => member.connect()))
    const workers = clients.map((client) => this.#begin(member, client))
    this.#workers.set(member, workers)
  }

  /** Called before a node stops, so that its clients disconnect cleanly. */
  async detach(member: MeshMember): Promise<void> {
    const workers = this.#workers.get(member) ?? []
    this.#workers.delete(member)
    for (const worker of workers) worker.isOver = true
    await Promise.all(workers.map(({ running }) => running))
  }

  async stop(): Promise<void> {
    for (const member of [...this.#workers.keys()]) await this.detach(member)
  }

  /** Logs the cumulative counts and the maximum latency since the last report. */
  report(event: string): void {
    const { doneCount, errorCount, wrongCount } = this
    const counts = `${doneCount} requests, ${errorCount} errors, ${wrongCount} wrong answers so far`
    console.log(`${event}: ${counts}, the longest took ${Math.round(this.longestMs)} ms`)
    this.longestMs = 0
  }

  assertServed(): void {
    assert.deepEqual(this.violations, [])
    assert.ok(this.doneCount > 1000, `${this.doneCount} requests`)
  }

  #begin(member: MeshMember, client: RespSocket): Worker {
    const number = this.#sums.push(0) - 1
    const worker = { isOver: false, running: Promise.resolve() }
    worker.running = this.#run(member.name, client, number, worker)
    return worker
  }

  async #run(name: string, client: RespSocket, number: number, worker: Worker): Promise<void> {
    const counter = `counter:${number}`
    for (let i = number, round = 0; !worker.isOver; round++) {
      i = (i * 31 + 7) % KEYS
      const kind = round % 4
      const argv =
        kind === 0 ? ['SET', `key:${i}`, `value:${i}`] : kind === 1 ? ['INCR', counter] : ['GET', `key:${i}`]
      await new Promise((resolve) => setTimeout(resolve, THINK_TIME_MS))
      const sinceMs = performance.now()
      const { type, value } = await client.call(...(argv as [string, ...string[]]))
      const tookMs = performance.now() - sinceMs
      this.longestMs = Math.max(this.longestMs, tookMs)
      this.doneCount++
      if (type === 'error') {
        this.errorCount++
        // It is unknown whether the increment was applied; the next reply shows it.
        if (kind === 1) this.#sums[number] = Number.NaN
        this.#addViolation(name, argv, String(value), tookMs)
        continue
      }
      const before = this.#sums[number]!
      if (kind === 1) this.#sums[number] = Number(value)
      const isRight =
        kind === 0
          ? value === 'OK'
          : kind === 1
            ? Number.isNaN(before) || Number(value) === before + 1
            : value === `value:${i}`
      if (isRight) continue
      this.wrongCount++
      this.#addViolation(name, argv, `${value}${kind === 1 ? `, not ${before + 1}` : ''}`, tookMs)
    }
    client.destroy()
  }

  #addViolation(name: string, argv: readonly string[], reply: string, tookMs: number): void {
    if (this.violations.length >= VIOLATIONS_MAX) return
    this.violations.push(
      `${new Date().toISOString().slice(14, 23)} ${name} ${argv.join(' ')}: ${reply} (${Math.round(tookMs)} ms)`,
    )
  }
}
