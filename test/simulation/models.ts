/*
 * Sequential models for the linearizability checker. Each gives the state after a command and decides whether a reply
 * is possible in a given state.
 *
 * States are short strings, so they are easy to compare. The first letter of a key selects its model.
 */
import type { Reply } from '../support/reply.ts'
import type { Operation } from './history.ts'
import type { Model } from './linearizability.ts'

/** The state of a missing key. */
const NONE = ''

/** Returns the reply as a string: empty for a missing key, undefined for an error or no reply. */
function resultOf(reply: Reply | undefined): string | undefined {
  if (reply === undefined || reply.type === 'error') return undefined
  if (reply.type === 'nil' || reply.type === 'null') return NONE
  if (typeof reply.value === 'string') return reply.value
  const members = reply.value.map(({ value }) => value as string)
  return members.sort().join(',')
}

function fits(operation: Operation, expected: string): boolean {
  return operation.outcome === 'open' || resultOf(operation.reply) === expected
}

function removed(state: string, operation: Operation): string | undefined {
  return fits(operation, state === NONE ? '0' : '1') ? NONE : undefined
}

/** Models SET (with or without NX), GET and DEL. Values are unique and do not expire. */
export const register: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , value, condition] = operation.words
    if (name === 'SET' && condition === 'NX') {
      if (!fits(operation, state === NONE ? 'OK' : NONE)) return undefined
      return state === NONE ? value! : state
    }
    if (name === 'SET') return value!
    if (name === 'GET') return fits(operation, state) ? state : undefined
    return removed(state, operation)
  },
  // If a value is never read, "not written" and "overwritten" are indistinguishable. That does not hold with DEL, whose
  // reply reveals whether the key existed.
  isIdle(operation, all) {
    if (operation.words[0] !== 'SET' || all.some(({ words }) => words[0] === 'DEL')) return false
    return !all.some(({ reply, words }) => words[0] === 'GET' && resultOf(reply) === operation.words[2])
  },
}

/** Models SET with PX, GET and DEL. Because clocks differ, a value may expire at any time, but it never reappears. */
export const mortal: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , value] = operation.words
    if (name === 'SET') return value!
    if (name === 'GET') return fits(operation, state) ? state : fits(operation, NONE) ? NONE : undefined
    return fits(operation, '0') || (state !== NONE && fits(operation, '1')) ? NONE : undefined
  },
}

export const counter: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , amount] = operation.words
    if (name === 'GET') return fits(operation, state) ? state : undefined
    if (name === 'DEL') return removed(state, operation)
    const sum = String(Number(state) + (name === 'INCR' ? 1 : Number(amount)))
    return fits(operation, sum) ? sum : undefined
  },
}

export const set: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , member] = operation.words
    if (name === 'SMEMBERS') return fits(operation, state) ? state : undefined
    if (name === 'DEL') return removed(state, operation)
    const members = state === NONE ? [] : state.split(',')
    const isIn = members.includes(member!)
    if (name === 'SADD') {
      if (!fits(operation, isIn ? '0' : '1')) return undefined
      return isIn ? state : [...members, member].sort().join(',')
    }
    if (!fits(operation, isIn ? '1' : '0')) return undefined
    return members.filter((one) => one !== member).join(',')
  },
}

/** Models a queue: RPUSH of unique values, LPOP, and LRANGE over the whole list. */
export const list: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , value] = operation.words
    const items = state === NONE ? [] : state.split(',')
    if (name === 'LRANGE') {
      const isSame = operation.outcome === 'open' || listed(operation.reply) === state
      return isSame ? state : undefined
    }
    if (name === 'DEL') return removed(state, operation)
    if (name === 'RPUSH') {
      return fits(operation, String(items.length + 1)) ? [...items, value].join(',') : undefined
    }
    return fits(operation, items[0] ?? NONE) ? items.slice(1).join(',') : undefined
  },
}

function listed(reply: Reply | undefined): string {
  return reply === undefined || typeof reply.value === 'string'
    ? NONE
    : reply.value.map(({ value }) => value as string).join(',')
}

/** Models HSETNX and HGET. */
export const firsts: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , field, value] = operation.words
    const start = `,${field}=`
    const at = `,${state}`.indexOf(start)
    if (name === 'HSETNX') {
      if (!fits(operation, at < 0 ? '1' : '0')) return undefined
      return at < 0 ? `${state},${field}=${value}`.replace(/^,/, '') : state
    }
    const known = at < 0 ? NONE : state.slice(at + start.length - 1).split(',', 1)[0]!
    return fits(operation, known) ? state : undefined
  },
}

/** Models a map: HSET, HDEL and HGETALL, or ZADD, ZREM and ZRANGE WITHSCORES. */
function named(put: string, drop: string): Model {
  return {
    initial: NONE,
    step(state, operation) {
      const [verb, , first, second] = operation.words
      if (verb === 'DEL') return removed(state, operation)
      if (verb !== put && verb !== drop) {
        return operation.outcome === 'open' || pairsIn(operation.reply) === state ? state : undefined
      }
      const [name, value] = put === 'ZADD' && verb === put ? [second, first] : [first, second]
      const others = state.split(',').filter((pair) => pair !== NONE && !pair.startsWith(`${name}=`))
      const isNew = others.length === (state === NONE ? 0 : state.split(',').length)
      if (!fits(operation, isNew === (verb === put) ? '1' : '0')) return undefined
      return (verb === put ? [...others, `${name}=${value}`] : others).sort().join(',')
    },
  }
}

function pairsIn(reply: Reply | undefined): string {
  if (reply === undefined || typeof reply.value === 'string') return NONE
  const flat = reply.value.map(({ value }) => value as string)
  const pairs = flat.flatMap((name, i) => (i % 2 === 0 ? [`${name}=${flat[i + 1]}`] : []))
  return pairs.sort().join(',')
}

/** The command that returns the whole value of a key. */
export function readOf(key: string): readonly string[] {
  switch (key[0]) {
    case 's':
      return ['SMEMBERS', key]
    case 'l':
      return ['LRANGE', key, '0', '-1']
    case 'h':
      return ['HGETALL', key]
    case 'x':
      return ['HGET', key, 'f']
    case 'z':
      return ['ZRANGE', key, '0', '-1', 'WITHSCORES']
    default:
      return ['GET', key]
  }
}

export const KINDS: Readonly<Record<string, Model>> = {
  r: register,
  d: register,
  m: mortal,
  t: mortal,
  c: counter,
  s: set,
  l: list,
  f: firsts,
  h: named('HSET', 'HDEL'),
  z: named('ZADD', 'ZREM'),
}

export function modelOf(key: string): Model {
  return KINDS[key[0]!]!
}
