/**
 * A subset of JSON Schema with TypeScript type inference. One declaration provides a value's type, its OpenAPI
 * description, and the validation of input from peers and operators.
 */
export interface Schema<Value = unknown> {
  readonly type?: 'string' | 'number' | 'integer' | 'boolean' | 'array' | 'object' | 'null'
  readonly description?: string
  readonly enum?: readonly string[]
  readonly minimum?: number
  readonly maximum?: number
  readonly items?: Schema
  readonly properties?: Fields
  readonly required?: readonly string[]
  readonly additionalProperties?: Schema | false
  readonly anyOf?: readonly Schema[]
  /** Phantom field that carries the type. Never set. */
  readonly value?: Value
}

export type Fields = Readonly<Record<string, Schema>>
export type ValueOf<S> = S extends Schema<infer Value> ? Value : never
type ValuesOf<F> = { readonly [Name in keyof F]: ValueOf<F[Name]> }

function described<Value>(schema: Schema<Value>, description: string | undefined): Schema<Value> {
  return description === undefined ? schema : { ...schema, description }
}

export const text = (description?: string) => described<string>({ type: 'string' }, description)
export const flag = (description?: string) => described<boolean>({ type: 'boolean' }, description)
export const number = (description?: string) => described<number>({ type: 'number' }, description)
export const count = (description?: string) => described<number>({ type: 'integer', minimum: 0 }, description)

export function between(minimum: number, maximum: number, description: string): Schema<number> {
  return { ...count(description), minimum, maximum }
}

export function oneOf<const Literal extends string>(
  values: readonly Literal[],
  description?: string,
): Schema<Literal> {
  return described({ type: 'string', enum: values }, description)
}

/** Also accepts the aliases, but does not list them in validation errors. */
export function withAliases(
  schema: Schema<string>,
  aliases: readonly string[],
  description: string,
): Schema<string> {
  return { anyOf: [schema, oneOf(aliases, description)] }
}

export function listOf<Item>(items: Schema<Item>, description?: string): Schema<readonly Item[]> {
  return described({ type: 'array', items }, description)
}

export function orNull<Value>(schema: Schema<Value>, description?: string): Schema<Value | null> {
  return described({ anyOf: [schema, { type: 'null' }] }, description)
}

/** Other fields are allowed, because a later version may add some. */
export function object<Required extends Fields, Optional extends Fields = Record<never, Schema>>(
  required: Required,
  optional?: Optional,
): Schema<ValuesOf<Required> & Partial<ValuesOf<Optional>>> {
  return { type: 'object', properties: { ...required, ...optional }, required: Object.keys(required) }
}

/** Refuses unknown fields, which in an operator's request are typos. */
export function closed<Value>(schema: Schema<Value>): Schema<Value> {
  return { ...schema, additionalProperties: false }
}

/** Returns the first validation error as a message about `name`, or undefined if the value is valid. */
export function mismatchOf(schema: Schema, value: unknown, name: string): string | undefined {
  const { anyOf, items, maximum = Number.MAX_VALUE, minimum = -Number.MAX_VALUE, type } = schema
  if (anyOf !== undefined) {
    const mismatches = anyOf.map((alternative) => mismatchOf(alternative, value, name))
    return mismatches.includes(undefined) ? undefined : mismatches[0]
  }
  if (type !== undefined && !hasType(value, type)) return `${name} must be of type ${type}`
  if (schema.enum?.includes(value as string) === false) return `${name} must be ${schema.enum.join(' or ')}`
  if (typeof value === 'number' && value < minimum) return `${name} must be at least ${minimum}`
  if (typeof value === 'number' && value > maximum) return `${name} must be at most ${maximum}`
  if (items !== undefined)
    return (value as unknown[]).map((item) => mismatchOf(items, item, name)).find(Boolean)
  return type === 'object' ? fieldMismatchOf(schema, value as object) : undefined
}

function fieldMismatchOf(schema: Schema, value: object): string | undefined {
  const { additionalProperties = {}, properties = {}, required = [] } = schema
  const missing = required.find((name) => !Object.hasOwn(value, name))
  if (missing !== undefined) return `${missing} is missing`
  for (const [name, field] of Object.entries(value)) {
    const fieldSchema = Object.hasOwn(properties, name) ? properties[name]! : additionalProperties
    const mismatch =
      fieldSchema === false ? `'${name.slice(0, 64)}' is unknown` : mismatchOf(fieldSchema, field, name)
    if (mismatch !== undefined) return mismatch
  }
  return undefined
}

function hasType(value: unknown, type: string): boolean {
  if (type === 'integer') return Number.isInteger(value)
  if (value === null) return type === 'null'
  return type === (Array.isArray(value) ? 'array' : typeof value)
}

/** Returns undefined if the text is not valid JSON or does not match the schema. */
export function readJson<Value>(schema: Schema<Value>, json: string): Value | undefined {
  let value: unknown
  try {
    value = JSON.parse(json)
  } catch {
    return undefined
  }
  return mismatchOf(schema, value, '') === undefined ? (value as Value) : undefined
}

/** Copies a valid object without the fields that its schema does not declare, also in nested objects. */
export function knownFieldsOf<Value>(schema: Schema<Value>, value: Value): Value {
  const { properties } = schema.anyOf?.[0] ?? schema
  if (properties === undefined || value === null) return value
  const known = Object.entries(value as object).filter(([name]) => Object.hasOwn(properties, name))
  return Object.fromEntries(
    known.map(([name, field]) => [name, knownFieldsOf(properties[name]!, field)]),
  ) as Value
}
