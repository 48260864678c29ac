/*
 * A plan says what one request of the isolation workload does, and is sent as a command, a MULTI or a script.
 */
import { transactionOf } from '../../checkers/request.ts'
import type { Request } from '../workload.ts'

export type Step =
  | { readonly type: 'read' | 'append' | 'delete' | 'pop' | 'blocking pop'; readonly key: string }
  /** Ends the script unless the list has exactly these elements. Guards come before all writes. */
  | { readonly type: 'guard'; readonly key: string; readonly elements: readonly string[] }
  /** Both always fail. The error of `probe` tells whether the key exists, and that of `raise` lists its elements. */
  | { readonly type: 'probe' | 'raise'; readonly key: string }
  | { readonly type: 'flushdb' | 'flushall' | 'swapdb' }

export interface Plan {
  /** Unique. It is also the element that the plan appends. */
  readonly id: string
  readonly database: number
  readonly form: 'command' | 'multi' | 'script'
  readonly steps: readonly Step[]
  /** Keys to watch and read before a MULTI. */
  readonly watched?: readonly string[]
}

export const SWAPPED_DATABASES = [1, 2] as const

/** A sorted set. Its members with score 0 are padding, and the others form the list. */
export const LARGE_KEY = 'large'
export const EVICTABLE_SUFFIX = 'evictable'

export const NO_SUCH_KEY = 'ERR no such key'
export const CONTENTS_PREFIX = 'CONTENTS '
const EXPECTED_ERRORS = [NO_SUCH_KEY, 'ERR index out of range', CONTENTS_PREFIX]

/** Only keys with a TTL are evicted. It is longer than any run. */
export const TTL_SECONDS = '86400'
const BLOCK_SECONDS = '0.8'
const BEYOND_ANY_LIST = '1000000'

/** Runs one step for each key. Returns one reply per step, or fewer if a guard fails. */
const SCRIPT = `
local function read(key)
  if key == '${LARGE_KEY}' then return redis.call('ZRANGEBYSCORE', key, '(0', '+inf') end
  return redis.call('LRANGE', key, 0, -1)
end
local function append(key, element)
  if key == '${LARGE_KEY}' then
    for at = redis.call('ZCARD', key), 255 do redis.call('ZADD', key, 0, string.rep('x', 1000) .. at) end
    return redis.call('ZADD', key, redis.call('ZCARD', key), element)
  end
  local length = redis.call('RPUSH', key, element)
  if string.find(key, '${EVICTABLE_SUFFIX}') then redis.call('EXPIRE', key, ${TTL_SECONDS}) end
  return length
end
local replies = {}
for at, key in ipairs(KEYS) do
  local step, argument = ARGV[2 * at - 1], ARGV[2 * at]
  if step == 'append' then replies[at] = append(key, argument)
  elseif step == 'delete' then replies[at] = redis.call('DEL', key)
  else replies[at] = read(key) end
  if step == 'guard' and table.concat(replies[at], ',') ~= argument then break end
  if step == 'raise' then return redis.error_reply('${CONTENTS_PREFIX}[' .. table.concat(replies[at], ',') .. ']') end
end
return replies`

export function isEvictable(key: string): boolean {
  return key.endsWith(EVICTABLE_SUFFIX)
}

export function isExpectedError(text: string): boolean {
  return EXPECTED_ERRORS.some((error) => text.startsWith(error))
}

export function keysOf(steps: readonly Step[]): string[] {
  return steps.flatMap((step) => ('key' in step ? [step.key] : []))
}

export function changesData({ type }: Step): boolean {
  return !['read', 'guard', 'probe', 'raise'].includes(type)
}

export function requestOf({ form, id, steps }: Plan): Request {
  if (form === 'command') return commandOf(steps[0]!, id).split(' ')
  if (form === 'multi') return transactionOf(steps.map((step) => commandOf(step, id)))
  const args = steps.flatMap((step) => [step.type, step.type === 'guard' ? step.elements.join(',') : id])
  return ['EVAL', SCRIPT, String(steps.length), ...keysOf(steps), ...args]
}

/** A short form of the request, for counterexamples. */
export function describePlan({ form, id, steps, watched }: Plan): string {
  const commands = steps.map((step) => commandOf(step, id)).join('; ')
  if (form === 'command') return commands
  if (form === 'script') return `script { ${commands} }`
  return `${watched ? `WATCH ${watched.join(' ')}; ` : ''}MULTI; ${commands}; EXEC`
}

function commandOf(step: Step, id: string): string {
  switch (step.type) {
    case 'read':
      return `LRANGE ${step.key} 0 -1`
    case 'append':
      return `RPUSH ${step.key} ${id}`
    case 'delete':
      return `DEL ${step.key}`
    case 'pop':
      return `LPOP ${step.key}`
    case 'blocking pop':
      return `BLPOP ${step.key} ${BLOCK_SECONDS}`
    case 'probe':
      return `LSET ${step.key} ${BEYOND_ANY_LIST} x`
    case 'flushdb':
      return 'FLUSHDB'
    case 'flushall':
      return 'FLUSHALL'
    case 'swapdb':
      return `SWAPDB ${SWAPPED_DATABASES.join(' ')}`
    // These two exist only in scripts.
    case 'guard':
      return `return unless ${step.key} is [${step.elements}]`
    case 'raise':
      return `fail with the contents of ${step.key}`
  }
}
