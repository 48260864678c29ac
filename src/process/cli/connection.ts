/**
 * Determines which node a CLI command connects to, and with which credentials. A URL overrides the host and port
 * options, and `-a` and `--user` override the credentials in a URL. Anything not given comes from the configuration.
 */
import { joinAddress } from '../../../gossip/index.ts'
import { bindHosts } from '../../config/bind.ts'
import type { Config } from '../../config/index.ts'
import { HTTP_OFFSET, portsOf } from '../../config/ports.ts'
import { toLatin1 } from '../../config/tokens.ts'
import type { Address } from '../transfer/server.ts'
import type { CommandContext } from './invocation.ts'
import { EXIT, Failure, NodeApi } from './node-api.ts'

/** Ordered from most to least privileged. */
const TOKENS = ['http-admin-token', 'requirepass', 'http-token', 'http-read-token'] as const
const USAGE = 'specify the node as -h 10.0.0.1 -p 6379, or as -u redis://10.0.0.1:6379'

/** Byte strings, like directive values. Empty if not given. */
interface Login {
  readonly username: string
  readonly password: string
}

interface RedisUrl extends Login {
  readonly host: string
  readonly port: number
  readonly isTls: boolean
  readonly database: number
}

export function parseRedisUrl(text = ''): RedisUrl | undefined {
  if (!/^(?:redis|valkey)s?:\/\/[^/?#]+(?:\/\d*)?$/.test(text) || !URL.canParse(text)) return undefined
  const { hostname, password, pathname, port, protocol, username } = new URL(text)
  return {
    host: hostname.replace(/^\[|\]$/g, ''),
    port: Number(port || 6379),
    isTls: protocol === 'rediss:' || protocol === 'valkeys:',
    database: Number(pathname.slice(1)),
    username: percentDecode(username),
    password: percentDecode(password),
  }
}

/** Unlike decodeURIComponent, accepts bytes that are not valid UTF-8. */
function percentDecode(text: string): string {
  return text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)))
}

/** Returns the arguments of AUTH, or none if there is no password. */
export function credentialsOf(username: string, password: string): Buffer[] {
  if (password === '') return []
  return (username === '' ? [password] : [username, password]).map((text) => Buffer.from(text, 'latin1'))
}

function loginFromOptions({ flags }: CommandContext, url: RedisUrl | undefined): Login {
  let { password = '', username = '' } = url ?? {}
  // redis-cli reads redis://TEXT@HOST as a password.
  if (password === '' && !flags.has('pass')) [username, password] = ['', username]
  return {
    username: toLatin1(flags.get('user') ?? '') || username,
    password: toLatin1(flags.get('pass') ?? '') || password,
  }
}

function passwordFromEnvironment({ terminal }: CommandContext): string {
  return toLatin1(terminal.environment.REDISCLI_AUTH ?? '')
}

/** `prefersTls` selects the port if the configuration has both a plaintext and a TLS port. */
export function respAddressOf(context: CommandContext, prefersTls: boolean): Address {
  const { config, flags } = context
  const url = parseRedisUrl(flags.get('url'))
  if (url === undefined && flags.has('url')) throw new Failure(USAGE, EXIT.usage)
  const { port, tlsPort } = portsOf(config)
  const isTls = url?.isTls ?? (tlsPort !== 0 && (prefersTls || port === 0))
  const login = loginFromOptions(context, url)
  if (url?.isTls === false && config.source('tls-port') === 'flag')
    throw new Failure('--tls-port does not apply to a URL: use rediss://HOST:PORT', EXIT.usage)
  if (url === undefined && isTls) warnIfPortIsIgnored(context, 'tls-port')
  const [configured, ambient] = [config.text('requirepass'), passwordFromEnvironment(context)]
  // requirepass belongs to the default user, so for any other user it is only the last resort.
  const password = login.password || (login.username === '' ? configured || ambient : ambient || configured)
  return {
    host: url?.host ?? flags.get('host') ?? localHostOf(config),
    port: url?.port ?? (isTls ? tlsPort : port),
    credentials: credentialsOf(login.username, password),
    tls: isTls ? config : undefined,
  }
}

export function nodeApiOf(context: CommandContext): NodeApi {
  const { config, flags } = context
  const redisUrl = parseRedisUrl(flags.get('url'))
  const pinnedUrl = redisUrl === undefined ? flags.get('url') : undefined
  const url = pinnedUrl ?? httpUrlOf(context, redisUrl)
  if (!/^https?:\/\/[^@?#]+$/.test(url) || !URL.canParse(url))
    throw new Failure(`${USAGE} or --url http://10.0.0.1:8379`, EXIT.usage)
  const { password, username } = loginFromOptions(context, redisUrl)
  if (username !== '' && username !== 'default')
    throw new Failure(
      'this command takes requirepass or an HTTP token: remove the user from the URL',
      EXIT.usage,
    )
  const tokens = [password, ...TOKENS.map((name) => config.text(name)), passwordFromEnvironment(context)]
  return new NodeApi(url, tokens.find(Boolean) ?? '', pinnedUrl !== undefined, config)
}

/** A configured port is not replaced by `--port`, because that could downgrade a TLS connection to plaintext. */
function warnIfPortIsIgnored(
  { config, terminal }: CommandContext,
  used: 'tls-port' | 'http-port' | 'https-port',
): void {
  if (config.source('port') !== 'flag' || config.source(used) === 'flag' || config.number(used) === 0) return
  terminal.err.write(
    `hypercache: using ${used} ${config.number(used)} from the configuration, not --port: override it with --${used} or -u\n`,
  )
}

function httpUrlOf(context: CommandContext, url: RedisUrl | undefined): string {
  const { config, flags } = context
  if (url !== undefined) {
    const scheme = url.isTls ? 'https' : 'http'
    // The HTTP port of a config file belongs to the node with that file's client port.
    const usesConfiguredPort =
      config.source(`${scheme}-port`) === 'flag' ||
      url.port === config.number(url.isTls ? 'tls-port' : 'port')
    const configuredPort = usesConfiguredPort ? config.number(`${scheme}-port`) : 0
    return `${scheme}://${joinAddress(url.host, configuredPort || url.port + HTTP_OFFSET)}`
  }
  const { httpPort, httpsPort } = portsOf(config)
  if (httpsPort === 0) warnIfPortIsIgnored(context, 'http-port')
  else warnIfPortIsIgnored(context, config.number('https-port') === 0 ? 'tls-port' : 'https-port')
  const [scheme, port] = httpsPort === 0 ? ['http', httpPort] : ['https', httpsPort]
  return `${scheme}://${joinAddress(flags.get('host') ?? localHostOf(config), port)}`
}

/** Returns the local address of a node with this configuration. */
function localHostOf(config: Config): string {
  const bound = bindHosts(config.list('bind'))[0] ?? '0.0.0.0'
  return { '0.0.0.0': '127.0.0.1', '::': '::1' }[bound] ?? bound
}
