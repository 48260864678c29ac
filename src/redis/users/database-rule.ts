/**
 * The ACL rules `db=`, `alldbs` and `resetdbs`, with the syntax and errors of Valkey 9.1. Databases are identified by
 * their logical numbers, as in SELECT. A set of them is a bit mask.
 */
import { DATABASE_COUNT } from '../../store/entry.ts'

export const EVERY_DATABASE = 2 ** DATABASE_COUNT - 1
const NUMBER_MAX = 2 ** 31 - 1
const PREFIX = 'db='

export interface DatabaseRule {
  /** The canonical form. As in Valkey, it may name databases that do not exist. */
  readonly text: string
  readonly databases: number
}

export const ALL_DATABASES_RULE: DatabaseRule = { text: 'alldbs', databases: EVERY_DATABASE }
export const NO_DATABASES_RULE: DatabaseRule = { text: 'resetdbs', databases: 0 }

export function includesDatabase(databases: number, database: number): boolean {
  return database >= 0 && database < DATABASE_COUNT && (databases & (1 << database)) !== 0
}

/** Returns 0 for the empty set. */
export function lowestDatabase(databases: number): number {
  for (let database = 0; database < DATABASE_COUNT; database++)
    if (includesDatabase(databases, database)) return database
  return 0
}

/** Takes a rule in lower case. Returns undefined if it is not a well-formed database rule, and otherwise the rule or an error. */
export function parseDatabaseRule(rule: string): DatabaseRule | string | undefined {
  if (rule === ALL_DATABASES_RULE.text) return ALL_DATABASES_RULE
  if (rule === NO_DATABASES_RULE.text) return NO_DATABASES_RULE
  if (!rule.startsWith(PREFIX)) return undefined
  const numbers = new Set<number>()
  let databases = 0
  for (const item of rule.slice(PREFIX.length).split(',')) {
    if (!/^[+-]?\d+$/.test(item)) return undefined
    const number = Number(item)
    if (number < 0 || number > NUMBER_MAX) return 'The provided database ID is out of range'
    numbers.add(number)
    if (number < DATABASE_COUNT) databases |= 1 << number
  }
  return { text: `${PREFIX}${[...numbers].sort((a, b) => a - b).join(',')}`, databases }
}
