/**
 * Parses the arguments of an operator command. Directives are resolved as for `hypercache start`, so the port and token
 * can come from a node's config file or environment.
 */
import { joinAddress } from '../../../gossip/index.ts'
import { type Config, loadConfig, type Sources } from '../../config/index.ts'
import { portsOf } from '../../config/ports.ts'
import { bindHosts } from '../bind-hosts.ts'
import { type CliCommandSpec, COMMANDS, type CommandName, usageOf } from '../command-table.ts'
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
  args: readonly string[],
  terminal: Terminal,
): Invocation | 'help' {
  const spec: CliCommandSpec = COMMANDS[name]
  const usages = Object.keys(spec.flags ?? {}).map((usage) => usage.slice(2).split(' '))
  const switchNames = ['json', ...usages.flatMap(([flag, value]) => (value === undefined ? flag! : []))]
  const { argv, operands, switches } = splitArgs(args, switchNames)
  const ownFlags = ['host', 'url', ...usages.flatMap(([flag, value]) => (value === undefined ? [] : flag!))]
  const { action, config, errors, own } = loadConfig({ ...terminal, argv, ownFlags })
  if (action !== 'start') return 'help'
  if (errors.length > 0) throw new Failure(errors.join('; '), EXIT.usage)
  const isOmitted = operands.length === 0 && spec.operand?.startsWith('[') === true
  if (operands.length !== (spec.operand === undefined ? 0 : 1) && !isOmitted)
    throw new Failure(`usage: ${usageOf(name)} [flags]`, EXIT.usage)
  const token = TOKENS.map((directive) => config.text(directive)).find(Boolean) ?? ''
  const api = new NodeApi(urlOf(config, own), token, own.has('url'), config)
  return { api, config, terminal, operand: operands[0] ?? '', flags: new Map([...own, ...switches]) }
}

/** Operands may appear anywhere. Every argument after `--` is an operand. */
function splitArgs(args: readonly string[], switchNames: readonly string[]) {
  const [argv, operands, switches] = [[] as string[], [] as string[], new Map<string, string>()]
  const end = args.includes('--') ? args.indexOf('--') : args.length
  let isValue = false
  for (const arg of args.slice(0, end)) {
    const isSwitch = switchNames.some((name) => arg === `--${name}`)
    if (isSwitch) switches.set(arg.slice(2), '')
    else if (isValue || arg.startsWith('-')) argv.push(arg)
    else operands.push(arg)
    isValue = !isSwitch && /^--[^=]+$/.test(arg)
  }
  return { argv, switches, operands: [...operands, ...args.slice(end + 1)] }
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
  const bound = bindHosts(config.list('bind'))[0] ?? '0.0.0.0'
  return { '0.0.0.0': '127.0.0.1', '::': '::1' }[bound] ?? bound
}
