/*
 * Test flows for application-defined scripts: ioredis defineCommand and node-redis defineScript.
 */
import assert from 'node:assert/strict'
import type * as IORedis from 'ioredis'
import type * as NodeRedis from 'redis'
import { type FlowFixture, type Library, load } from './flow.ts'

/** The Lua comment makes the script unique, so the client has to send its source. */
function transferScript(fixture: FlowFixture): string {
  return `-- ${fixture.name}
    if tonumber(ARGV[1]) <= 0 then return redis.error_reply('AMOUNT must be positive') end
    return { redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1]) }`
}

type Transfer = [from: string, to: string, amount: number]

interface Bank {
  alone(...transfer: Transfer): Promise<unknown>
  twiceInPipeline(...transfer: Transfer): Promise<unknown>
  twiceInMulti(...transfer: Transfer): Promise<unknown>
}

function library(title: string, dependency: string, open: (fixture: FlowFixture) => Promise<Bank>): Library {
  const transfers = async (fixture: FlowFixture, prefix: string) => {
    const bank = await open(fixture)
    const keys = [`${prefix}:from`, `${prefix}:to`] as const
    const balances = (moved: number) => [-moved, moved]
    assert.deepEqual(await bank.alone(...keys, 1), balances(1))
    await assert.rejects(bank.alone(...keys, 0), { message: 'AMOUNT must be positive' })
    assert.deepEqual(await bank.twiceInPipeline(...keys, 2), [3, 5].map(balances))
    assert.deepEqual(await bank.twiceInMulti(...keys, 3), [8, 11].map(balances))
    assert.deepEqual(await fixture.ioredis(fixture.other).mget(...keys), ['-11', '11'])
    // From here on the client sends only the script's hash, even for keys on other primaries.
    for (const tag of 'abcdef') {
      assert.deepEqual(
        await bank.twiceInMulti(`{${tag}}${keys[0]}`, `{${tag}}${keys[1]}`, 1),
        [1, 2].map(balances),
      )
    }
  }
  return {
    title,
    dependency,
    flows: {
      'keys with one hash tag: alone, in a pipeline and in MULTI': (fixture) =>
        transfers(fixture, `{${fixture.name}}`),
    },
    crossSlotFlows: { 'unrelated keys': (fixture) => transfers(fixture, fixture.name) },
  }
}

type Chain = IORedis.ChainableCommander & { transfer(...transfer: Transfer): Chain }

export function defineCommand(dependency: string): Library {
  return library('ioredis `defineCommand`', dependency, async (fixture) => {
    const { Redis }: typeof IORedis = load(dependency)
    const client = fixture.watch(new Redis({ ...fixture.entry }), (instance) => instance.disconnect())
    client.defineCommand('transfer', { numberOfKeys: 2, lua: transferScript(fixture) })
    const twice = async (chain: IORedis.ChainableCommander, transfer: Transfer) => {
      const results = await (chain as Chain)
        .transfer(...transfer)
        .transfer(...transfer)
        .exec()
      return results!.map(([error, value]) => error ?? value)
    }
    return {
      alone: (...transfer) => (client as typeof client & { transfer: Bank['alone'] }).transfer(...transfer),
      twiceInPipeline: (...transfer) => twice(client.pipeline(), transfer),
      twiceInMulti: (...transfer) => twice(client.multi(), transfer),
    }
  })
}

export function defineScript(dependency: string): Library {
  return library('node-redis `defineScript`', dependency, async (fixture) => {
    const redis: typeof NodeRedis = load(dependency)
    const script = redis.defineScript({
      SCRIPT: transferScript(fixture),
      NUMBER_OF_KEYS: 2,
      parseCommand(parser: NodeRedis.CommandParser, ...[from, to, amount]: Transfer) {
        parser.pushKeys([from, to])
        parser.push(String(amount))
      },
      transformReply: (reply: number[]) => reply,
    })
    const client = redis.createClient({ socket: fixture.entry, scripts: { transfer: script } })
    await fixture.watch(client, (instance) => instance.destroy()).connect()
    const twice = (transfer: Transfer) =>
      client
        .multi()
        .transfer(...transfer)
        .transfer(...transfer)
    return {
      alone: (...transfer) => client.transfer(...transfer),
      twiceInPipeline: (...transfer) => twice(transfer).execAsPipeline(),
      twiceInMulti: (...transfer) => twice(transfer).exec(),
    }
  })
}
