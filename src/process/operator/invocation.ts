/**
 * Parses the arguments of an operator command. Directives are resolved as for `hypercache start`, so the port and token
 * can come from a node's config file or environment.
 */
import { joinAddress } from '../../../gossip/index.ts'
import { type Config, loadConfig, type Sources } from '../../config/index.ts'
import { portsOf } from '../../config/ports.ts'
import { bindHosts } from '../bind-hosts.ts'
import { COMMANDS, type CommandName, type CommandRow, usageOf } from '../command-table.ts'
import { EXIT, Failure, NodeApi } from './node-api.ts'

/** A command's environment and output streams. Results go to `out`, progress and errors to `err`. */
export interface Terminal extends Pick<Sources, 'environment' | 'readFile'> {
  readonly out: Output
  readonly err: Output
}

export interface Output {
  readonly isTTY?: boolean
  write(text: string): unknown
}

export interface Invocation {
  readonly api: NodeApi
  readonly config: Config
  readonly operand: string
  /** Keyed by name without dashes. A flag without a value maps to the empty string. */
  readonly flags: ReadonlyMap<string, string>
  readonly terminal: Terminal
}

/** Printed as JSON or as text. */
export interface Result {
  readonly json: object
  readonly text: string
  readonly isOk: boolean
}

/** Ordered from most to least privileged. */
const TOKENS = ['http-admin-token', 'requirepass', 'http-token', 'http-read-token'] as const

export function readInvocation(
  name: CommandName,
  words: readonly string[],
  terminal: Terminal,
): Invocation | 'help' {
  const row: CommandRow = COMMANDS[name]
  const usages = Object.keys(row.flags ?? {}).map((usage) => usage.slice(2).split(' '))
  const switchNames = ['json', ...usages.flatMap(([flag, value]) => (value === undefined ? flag! : []))]
  const { argv, operands, switches } = sorted(words, switchNames)
  const ownFlags = ['host', 'url', ...usages.flatMap(([flag, value]) => (value === undefined ? [] : flag!))]
  const { action, config, errors, own } = loadConfig({ ...terminal, argv, ownFlags })
  if (action !== 'start') return 'help'
  if (errors.length > 0) throw new Failure(errors.join('; '), EXIT.usage)
  const isLeftOut = operands.length === 0 && row.operand?.startsWith('[') === true
  if (operands.length !== (row.operand === undefined ? 0 : 1) && !isLeftOut)
    throw new Failure(`usage: ${usageOf(name)} [flags]`, EXIT.usage)
  const token = TOKENS.map((directive) => config.text(directive)).find(Boolean) ?? ''
  const api = new NodeApi(urlOf(config, own), token, own.has('url'), config)
  return { api, config, terminal, operand: operands[0] ?? '', flags: new Map([...own, ...switches]) }
}

/** Operands may appear anywhere. Every argument after `--` is an operand. */
function sorted(words: readonly string[], switchNames: readonly string[]) {
  const [argv, operands, switches] = [[] as string[], [] as string[], new Map<string, string>()]
  const end = words.includes('--') ? words.indexOf('--') : words.length
  let isValue = false
  for (const word of words.slice(0, end)) {
    const isSwitch = switchNames.some((name) => word === `--${name}`)
    if (isSwitch) switches.set(word.slice(2), '')
    else if (isValue || word.startsWith('-')) argv.push(word)
    else operands.push(word)
    isValue = !isSwitch && /^--[^=]+$/.test(word)
  }
  return { argv, switches, operands: [...operands, ...words.slice(end + 1)] }
}

function urlOf(config: Config, own: ReadonlyMap<string, string>): string {
  const host = own.get('host') ?? localHostOf(config)
  const { httpPort, httpsPort } = portsOf(config)
  const [scheme, port] = httpsPort === 0 ? ['http', httpPort] : ['https', httpsPort]
  const url = own.get('url') ?? `${scheme}://${joinAddress(host, port)}`
  if (/^https?:\/\/[^@?#]+$/.test(url) && URL.canParse(url)) return url
  throw new Failure(
    'specify the node as --host 10.0.0.1 --port 6379, or as --url http://10.0.0.1:8379',
    EXIT.usage,
  )
}

/** Returns the local address of a node with this configuration. */
export function localHostOf(config: Config): string {
  const bound = bindHosts(config.words('bind'))[0] ?? '0.0.0.0'
  return { '0.0.0.0': '127.0.0.1', '::': '::1' }[bound] ?? bound
}
