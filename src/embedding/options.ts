/**
 * Options [Rule]: the options of `startNode` and `startMesh`. Each directive is an option in camel case, with a type that
 * follows from its row. So a new directive is an option at once, and has the same checks as its flag.
 */

import type { Row } from '../config/directives.ts'
import type { Transport } from '../transport/custom-transport.ts'

type CamelCase<Name> = Name extends `${infer First}-${infer Rest}`
  ? `${First}${Capitalize<CamelCase<Rest>>}`
  : Name

interface ValueByType {
  int: number
  bool: boolean
  bytes: number | string
  'bytes-or-percent': number | string
  text: string
}

type ValueOf<R extends Row> = R extends { type: 'enum'; values: readonly (infer Word)[] }
  ? Word
  : R['type'] extends keyof ValueByType
    ? ValueByType[R['type']]
    : string | readonly string[]

export type DirectiveOptions = { readonly [R in Row as CamelCase<R['name']>]?: ValueOf<R> | undefined }

/**
 * Decides about a password or HTTP token that no user has. `user` is `default` if the client has named none. Returns the name of
 * the ACL user that the client becomes, or undefined to refuse it. It is asked at each AUTH and at each such HTTP request.
 */
export type Authenticator = (credentials: {
  readonly user: string
  readonly password: string
  readonly address: string
}) => string | undefined | PromiseLike<string | undefined>

export interface NodeOptions extends DirectiveOptions {
  /** Gets each line of the log; JSON unless `logFormat` is `pretty`. Default: the node prints nothing. */
  readonly log?: ((line: string) => void) | undefined
  /** Carries the links and the gossip of the node, which then opens no bus port. Default: TCP and UDP. */
  readonly transport?: Transport | undefined
  /** Asked when a login does not match any user. Default: the login fails. */
  readonly authenticate?: Authenticator | undefined
  /** The start fails if the node is not ready by then, for example because no seed answers. Default: 30000. */
  readonly startTimeoutMs?: number | undefined
}

/** `port`, `busPort` and `httpPort` are those of the first node, and count up. `id` is what the names begin with. */
export interface MeshOptions<Count extends number = number> extends Omit<NodeOptions, 'mesh'> {
  /** How many nodes. Default: 3. */
  readonly nodes?: Count | undefined
}

/** The flags of `hypercache start` that mean the same. */
export function flagsOf(options: DirectiveOptions): string[] {
  return Object.entries(options)
    .filter(([, value]) => value !== undefined && value !== null)
    .map(([name, value]) => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}=${textOf(value)}`)
}

function textOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no'
  return Array.isArray(value) ? value.join(' ') : String(value)
}

/** Rewords an error about flags for a program that has given options. */
export function aboutOptions(error: string): string {
  const camelCase = (name: string): string => name.replace(/-(\w)/g, (_, letter) => letter.toUpperCase())
  return error
    .replace(/(?:--|(?<=did you mean '))([\w-]+)/g, (_, name) => camelCase(name))
    .replace('unknown flag', 'unknown option')
}
