/**
 * Parses the arguments of `redis.register_function`: a name and a callback, or a single table with named fields.
 */
import { toText } from '../runtime/strings.ts'
import { type LuaFunction, Table, TableCursor, type Value } from '../runtime/values.ts'
import { raiseError } from './redis-library.ts'
import { SCRIPT_FLAG_NAMES } from './script-flags.ts'

export interface Registration {
  name: string
  callback: LuaFunction
  description: string | undefined
  flags: number
}

const API_NAME = 'redis.register_function'

export function readRegistration(args: Value[]): Registration {
  const [head, callback] = args
  if (args.length === 1) {
    if (head instanceof Table) return readFields(head)
    raiseError(
      `calling ${API_NAME} with a single argument is only applicable to Lua table (representing named arguments).`,
    )
  }
  if (args.length !== 2) raiseError(`wrong number of arguments to ${API_NAME}`)
  const name = toText(head) ?? raiseError(`first argument to ${API_NAME} must be a string`)
  if (typeof callback !== 'function') raiseError(`second argument to ${API_NAME} must be a function`)
  return { name, callback, description: undefined, flags: 0 }
}

function readFields(fields: Table): Registration {
  const found: Partial<Registration> = {}
  for (const cursor = new TableCursor(fields); cursor.advance();) {
    const { value } = cursor
    const key =
      toText(cursor.key)?.toLowerCase() ??
      raiseError(`named argument key given to ${API_NAME} is not a string`)
    const wrongType = (type: string): never =>
      raiseError(`${key} argument given to ${API_NAME} must be a ${type}`)
    if (key === 'function_name') found.name = toText(value) ?? wrongType('string')
    else if (key === 'description') found.description = toText(value) ?? wrongType('string')
    else if (key === 'callback') found.callback = typeof value === 'function' ? value : wrongType('function')
    else if (key === 'flags') found.flags = readFlags(value)
    else raiseError(`unknown argument given to ${API_NAME}`)
  }
  const name = found.name ?? raiseError(`${API_NAME} must get a function name argument`)
  const callback = found.callback ?? raiseError(`${API_NAME} must get a callback argument`)
  return { name, callback, description: found.description, flags: found.flags ?? 0 }
}

function readFlags(names: Value): number {
  if (!(names instanceof Table))
    raiseError(`flags argument to ${API_NAME} must be a table representing function flags`)
  let flags = 0
  for (let key = 1; names.get(key) !== undefined; key++) {
    const bit = SCRIPT_FLAG_NAMES.indexOf(toText(names.get(key))?.toLowerCase() ?? '')
    flags |= bit === -1 ? raiseError('unknown flag given') : 1 << bit
  }
  return flags
}
