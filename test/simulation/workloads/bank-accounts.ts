/*
 * The keys of one simulated bank, the requests that move money between them, and the invariants on their sums.
 *
 *   s0 ... s3   balances as strings; the script deletes zero balances   sum 0
 *   h0, h1      balances as hash fields                                 sum 0, including t0
 *   l0 ... l2   coins that move between lists                           sum COINS
 *   p0, p1      a purse that is renamed back and forth                  exactly one exists
 *   g0, g1, x0  ledgers (two lists, one stream); each balance transfer appends `id/from/to/amount` to one of them
 */
import { createHash } from 'node:crypto'
import type { Reply } from '../../support/reply.ts'
import { transactionOf } from '../harness/data-client.ts'
import type { Request } from './workload.ts'

const STRINGS = ['s0', 's1', 's2', 's3']
const MIXED = ['h0', 'h1', 't0']
const LISTS = ['l0', 'l1', 'l2']
const PURSES = ['p0', 'p1']
const LEDGERS = ['g0', 'g1', 'x0']
const COINS = 4

/** Account groups in read order, with their expected sums. MGET reads only the first two groups. */
const SUMS: readonly (readonly [accounts: readonly string[], sum: number])[] = [
  [STRINGS, 0],
  [PURSES, 1],
  [MIXED, 0],
  [LISTS, COINS],
]
const ACCOUNTS = SUMS.flatMap(([accounts]) => accounts)

const TRANSFER = `
  for at, amount in ipairs({0 - ARGV[1], 0 + ARGV[1]}) do
    local key = KEYS[at]
    if key:sub(-2, -2) == 'h' then redis.call('HINCRBY', key, 'f', amount) else
      local balance = (redis.call('GET', key) or 0) + amount
      if balance == 0 then redis.call('DEL', key) else redis.call('SET', key, balance) end
    end
  end
  if KEYS[3]:sub(-2) == 'x0' then return redis.call('XADD', KEYS[3], '*', 'line', ARGV[2]) end
  return redis.call('RPUSH', KEYS[3], ARGV[2])`.replace(/\s+/g, ' ')
const LIBRARY = `#!lua name=bank\nredis.register_function('transfer', function(KEYS, ARGV) ${TRANSFER} end)`
const READ = `
  local replies = {}
  for at, command in ipairs(ARGV) do
    local words = {}
    for word in command:gmatch('%S+') do words[#words + 1] = word end
    replies[at] = redis.call(unpack(words))
  end
  return replies`.replace(/\s+/g, ' ')

export const LOAD_SCRIPTS: readonly Request[] = [
  ['SCRIPT', 'LOAD', TRANSFER],
  ['FUNCTION', 'LOAD', LIBRARY],
]
const SCRIPT_CALLS: readonly Request[] = [
  ['EVAL', TRANSFER],
  ['EVALSHA', createHash('sha1').update(TRANSFER).digest('hex')],
  ['FCALL', 'transfer'],
]

export type RandomFn = () => number

export function pick<Item>(items: readonly Item[], random: RandomFn): Item {
  return items[Math.floor(random() * items.length)]!
}

function pickTwo(accounts: readonly string[], random: RandomFn): [string, string] {
  const first = pick(accounts, random)
  return [
    first,
    pick(
      accounts.filter((account) => account !== first),
      random,
    ),
  ]
}

export class Accounts {
  readonly prefix: string
  readonly keys: readonly string[]
  /** Commands that read all accounts. */
  readonly reads: readonly string[]
  /** Reads all accounts and the ledgers. */
  readonly audit: Request
  readonly opening: Request
  #transfers = 0

  constructor(prefix: string) {
    this.prefix = prefix
    this.keys = ACCOUNTS.map((account) => prefix + account)
    this.reads = ACCOUNTS.map((account) => {
      if (account[0] === 'h') return `HGET ${prefix}${account} f`
      return `${account[0] === 'l' ? 'LLEN' : 'GET'} ${prefix}${account}`
    })
    this.audit = transactionOf([
      ...this.reads,
      ...LEDGERS.map((ledger) =>
        ledger === 'x0' ? `XRANGE ${prefix}${ledger} - +` : `LRANGE ${prefix}${ledger} 0 -1`,
      ),
    ])
    this.opening = transactionOf([`RPUSH ${prefix}l0${' coin'.repeat(COINS)}`, `SET ${prefix}p0 1`])
  }

  read(random: RandomFn): Request {
    const kind = random()
    if (kind < 0.4) return ['MGET', ...this.keys.slice(0, STRINGS.length + PURSES.length)]
    if (kind < 0.7) return ['EVAL_RO', READ, '1', this.keys[0]!, ...this.reads]
    return kind < 0.9 ? transactionOf(this.reads) : this.audit
  }

  write(random: RandomFn): Request {
    const kind = random()
    const twoKeysOf = (accounts: readonly string[]) =>
      pickTwo(accounts, random).map((name) => this.prefix + name)
    if (kind < 0.15) return ['LMOVE', ...twoKeysOf(LISTS), 'LEFT', 'RIGHT']
    if (kind < 0.25) return transactionOf([`RENAME ${twoKeysOf(PURSES).join(' ')}`])
    // A single-key write that depends on an earlier transfer, so it must not survive a rollback of that transfer.
    if (kind < 0.35) return ['INCRBY', this.prefix + pick(STRINGS, random), '0']
    return this.transfer(...pickTwo(pick([STRINGS, MIXED], random), random), random)
  }

  transfer(from: string, to: string, random: RandomFn): Request {
    const { prefix } = this
    const amount = pick([1, 2, 3], random)
    const ledger = prefix + pick(LEDGERS, random)
    const line = [++this.#transfers, from, to, amount].join('/')
    if (random() < 0.5)
      return [...pick(SCRIPT_CALLS, random), '3', prefix + from, prefix + to, ledger, String(amount), line]
    const add = (account: string, change: number): string =>
      account[0] === 'h' ? `HINCRBY ${prefix}${account} f ${change}` : `INCRBY ${prefix}${account} ${change}`
    const appendCommand = ledger.endsWith('x0') ? `XADD ${ledger} * line` : `RPUSH ${ledger}`
    return transactionOf([add(from, -amount), add(to, amount), `${appendCommand} ${line}`])
  }
}

/** Returns the line that the request appends to a ledger, if any. */
export function ledgerLineOf(request: Request): string | undefined {
  return /\d+\/\w+\/\w+\/\d+/.exec(request.slice(-2).join(' '))?.[0]
}

/** Returns the lines of all ledgers, or undefined if the replies are not from an audit. */
export function ledgerIn(replies: readonly Reply[]): string[] | undefined {
  if (replies.length <= ACCOUNTS.length) return undefined
  return replies.slice(ACCOUNTS.length).flatMap(({ value }) => (value as Reply[]).map(lastTextOf))
}

function lastTextOf({ value }: Reply): string {
  return typeof value === 'string' ? value : lastTextOf(value.at(-1)!)
}

/** Checks the replies to one read. Returns a description of the first violated invariant, if any. */
export function checkBalances(replies: readonly Reply[]): string | undefined {
  const balances = new Map(
    replies.slice(0, ACCOUNTS.length).map(({ value }, at) => [ACCOUNTS[at]!, Number(value)]),
  )
  for (const [accounts, sum] of SUMS) {
    if (!balances.has(accounts[0]!)) break
    const actual = accounts.map((account) => balances.get(account)!)
    if (actual.reduce((a, b) => a + b) !== sum)
      return `${accounts.join(' + ')} is ${actual.join(' + ')}, not ${sum}`
  }
  const ledger = ledgerIn(replies)
  if (ledger === undefined) return undefined
  if (new Set(ledger).size < ledger.length) return 'a transfer was made twice'
  for (const line of ledger) {
    const [, from, to, amount] = line.split('/') as [string, string, string, string]
    balances.set(from, balances.get(from)! + Number(amount))
    balances.set(to, balances.get(to)! - Number(amount))
  }
  const wrong = [...STRINGS, ...MIXED].filter((account) => balances.get(account) !== 0)
  return wrong.length === 0 ? undefined : `the ledgers do not explain ${wrong.join(' and ')}`
}
