/*
 * Sequential models for the linearizability checker. Each gives the state after a command and decides whether a reply
 * is possible in a given state.
 *
 * States are short strings, so they are easy to compare. The first letter of a key selects its model.
 */
import type { Reply } from '../../support/reply.ts'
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

function replyMatches(operation: Operation, expected: string): boolean {
  return operation.outcome === 'open' || resultOf(operation.reply) === expected
}

function applyDelete(state: string, operation: Operation): string | undefined {
  return replyMatches(operation, state === NONE ? '0' : '1') ? NONE : undefined
}

/** Models SET (with or without NX), GET and DEL. Values are unique and do not expire. */
export const register: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , value, condition] = operation.args
    if (name === 'SET' && condition === 'NX') {
      if (!replyMatches(operation, state === NONE ? 'OK' : NONE)) return undefined
      return state === NONE ? value! : state
    }
    if (name === 'SET') return value!
    if (name === 'GET') return replyMatches(operation, state) ? state : undefined
    return applyDelete(state, operation)
  },
  // If a value is never read, "not written" and "overwritten" are indistinguishable. That does not hold with DEL, whose
  // reply reveals whether the key existed.
  isUnobservable(operation, all) {
    if (operation.args[0] !== 'SET' || all.some(({ args }) => args[0] === 'DEL')) return false
    return !all.some(({ reply, args }) => args[0] === 'GET' && resultOf(reply) === operation.args[2])
  },
}

/** Models SET with PX, GET and DEL. Because clocks differ, a value may expire at any time, but it never reappears. */
export const expiringRegister: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , value] = operation.args
    if (name === 'SET') return value!
    if (name === 'GET')
      return replyMatches(operation, state) ? state : replyMatches(operation, NONE) ? NONE : undefined
    return replyMatches(operation, '0') || (state !== NONE && replyMatches(operation, '1')) ? NONE : undefined
  },
}

export const counter: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , amount] = operation.args
    if (name === 'GET') return replyMatches(operation, state) ? state : undefined
    if (name === 'DEL') return applyDelete(state, operation)
    const sum = String(Number(state) + (name === 'INCR' ? 1 : Number(amount)))
    return replyMatches(operation, sum) ? sum : undefined
  },
}

export const set: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , member] = operation.args
    if (name === 'SMEMBERS') return replyMatches(operation, state) ? state : undefined
    if (name === 'DEL') return applyDelete(state, operation)
    const members = state === NONE ? [] : state.split(',')
    const isMember = members.includes(member!)
    if (name === 'SADD') {
      if (!replyMatches(operation, isMember ? '0' : '1')) return undefined
      return isMember ? state : [...members, member].sort().join(',')
    }
    if (!replyMatches(operation, isMember ? '1' : '0')) return undefined
    return members.filter((other) => other !== member).join(',')
  },
}

/** Models a queue: RPUSH of unique values, LPOP, and LRANGE over the whole list. */
export const list: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , value] = operation.args
    const items = state === NONE ? [] : state.split(',')
    if (name === 'LRANGE') {
      const isSame = operation.outcome === 'open' || joinItems(operation.reply) === state
      return isSame ? state : undefined
    }
    if (name === 'DEL') return applyDelete(state, operation)
    if (name === 'RPUSH') {
      return replyMatches(operation, String(items.length + 1)) ? [...items, value].join(',') : undefined
    }
    return replyMatches(operation, items[0] ?? NONE) ? items.slice(1).join(',') : undefined
  },
}

function joinItems(reply: Reply | undefined): string {
  return reply === undefined || typeof reply.value === 'string'
    ? NONE
    : reply.value.map(({ value }) => value as string).join(',')
}

/** Models HSETNX and HGET. */
export const writeOnceHash: Model = {
  initial: NONE,
  step(state, operation) {
    const [name, , field, value] = operation.args
    const start = `,${field}=`
    const at = `,${state}`.indexOf(start)
    if (name === 'HSETNX') {
      if (!replyMatches(operation, at < 0 ? '1' : '0')) return undefined
      return at < 0 ? `${state},${field}=${value}`.replace(/^,/, '') : state
    }
    const known = at < 0 ? NONE : state.slice(at + start.length - 1).split(',', 1)[0]!
    return replyMatches(operation, known) ? state : undefined
  },
}

/** Models a map: HSET, HDEL and HGETALL, or ZADD, ZREM and ZRANGE WITHSCORES. */
function mapModel(put: string, drop: string): Model {
  return {
    initial: NONE,
    step(state, operation) {
      const [command, , first, second] = operation.args
      if (command === 'DEL') return applyDelete(state, operation)
      if (command !== put && command !== drop) {
        return operation.outcome === 'open' || pairsIn(operation.reply) === state ? state : undefined
      }
      const [name, value] = put === 'ZADD' && command === put ? [second, first] : [first, second]
      const others = state.split(',').filter((pair) => pair !== NONE && !pair.startsWith(`${name}=`))
      const isNew = others.length === (state === NONE ? 0 : state.split(',').length)
      if (!replyMatches(operation, isNew === (command === put) ? '1' : '0')) return undefined
      return (command === put ? [...others, `${name}=${value}`] : others).sort().join(',')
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

export const MODELS: Readonly<Record<string, Model>> = {
  r: register,
  d: register,
  m: expiringRegister,
  t: expiringRegister,
  c: counter,
  s: set,
  l: list,
  f: writeOnceHash,
  h: mapModel('HSET', 'HDEL'),
  z: mapModel('ZADD', 'ZREM'),
}

export function modelOf(key: string): Model {
  return MODELS[key[0]!]!
}
