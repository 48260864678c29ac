/*
 * Checks exports taken from real nodes while clients move money with MULTI and jobs with LMOVE. Each file is loaded
 * into redis-server and audited there.
 */
import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { Redis } from 'ioredis'
import { eventually } from '../../support/eventually.ts'
import { Prng } from '../../support/prng.ts'
import { addMixedKeys, type Cleanup, clientOf, DEADLINE_MS, sendAll, startReal } from './servers.ts'

const ACCOUNTS = Array.from({ length: 1000 }, (_, at) => `account:${at}`)
const OPENING_BALANCE = 10
const QUEUES = Array.from({ length: 8 }, (_, at) => `queue:${at}`)
const JOBS = Array.from({ length: 50 }, (_, at) => `job:${at}`)

export class BusyBank {
  /** Each transaction also increments the key `transfers`. */
  acknowledgedCount = 0
  readonly #cleanup: Cleanup

  private constructor(cleanup: Cleanup) {
    this.#cleanup = cleanup
  }

  /** Starts one writer per node, running until the test ends. `otherKeyCount` filler keys make exports take longer. */
  static async open(
    cleanup: Cleanup,
    nodes: readonly { port: number }[],
    otherKeyCount: number,
  ): Promise<BusyBank> {
    const bank = new BusyBank(cleanup)
    const client = await clientOf(cleanup, nodes[0]!)
    await addMixedKeys(client, otherKeyCount)
    await sendAll(client, [
      ['MSET', ...ACCOUNTS.flatMap((account) => [account, OPENING_BALANCE])],
      ['RPUSH', QUEUES[0]!, ...JOBS],
    ])
    for (const [at, { port }] of nodes.entries()) void bank.#write(port, new Prng(at + 1))
    return bank
  }

  async #write(port: number, random: Prng): Promise<void> {
    const client = new Redis(port).on('error', () => {})
    let isOver = false
    this.#cleanup.after(() => {
      isOver = true
      client.disconnect()
    })
    const pick = (names: readonly string[]): string => names[random.below(names.length)]!
    while (!isOver) {
      const amount = random.between(1, 9)
      const transfer = client.multi().decrby(pick(ACCOUNTS), amount).incrby(pick(ACCOUNTS), amount)
      // A request may fail during a failover. The invariants hold whether or not it was applied.
      if (
        await transfer
          .incr('transfers')
          .exec()
          .catch(() => null)
      )
        this.acknowledgedCount++
      await client.lmove(pick(QUEUES), pick(QUEUES), 'LEFT', 'RIGHT').catch(() => null)
    }
  }

  /** Audits an export. `acknowledgedCount` is the number of transfers acknowledged before the export began. */
  async assertExact(file: string, acknowledgedCount: number): Promise<void> {
    assert.ok(existsSync(file))
    const { client, server } = await startReal(this.#cleanup, 'redis-7', [], file)
    await eventually(
      'Redis has loaded the file',
      async () => String(await client.call('PING')) === 'PONG',
      DEADLINE_MS,
    )
    const balances = (await client.call('MGET', ...ACCOUNTS)) as Buffer[]
    const queues = await client.pipeline(QUEUES.map((queue) => ['LRANGE', queue, 0, -1]))
    const transferCount = Number(await client.call('GET', 'transfers'))
    await server.kill()
    assert.deepEqual(
      {
        sum: balances.reduce((sum, balance) => sum + Number(balance), 0),
        jobs: queues.flat().map(String).sort(),
      },
      { sum: OPENING_BALANCE * ACCOUNTS.length, jobs: JOBS.toSorted() },
    )
    assert.ok(transferCount >= acknowledgedCount, `${transferCount} of ${acknowledgedCount} transfers`)
  }
}

export function assertNoFile(file: string): void {
  assert.deepEqual(readdirSync(dirname(file)), [])
}
