/**
 * Connection commands: AUTH, HELLO, SELECT, PING, ECHO, RESET and QUIT.
 */

import type { Args } from '../../../../resp/index.ts'
import type { Config } from '../../../config/index.ts'
import { availabilityZoneOf } from '../../../config/roles.ts'
import { REDIS_VERSION } from '../../../config/version.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'
import { useConfiguredLevels } from '../../session/consistency.ts'
import { beginLogin } from '../../session/logins.ts'
import { clearAuthResult, logIn } from '../acl/login.ts'
import { arityError, NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { modeOf } from '../cluster/server-mode.ts'
import { ALLOW_BUSY, type Command, FAST, LOADING, NO_AUTH, NOSCRIPT, STALE } from '../command.ts'
import { printable } from '../printable.ts'
import { dropTransaction } from '../transactions/transactions.ts'
import { BAD_CLIENT_NAME, isValidClientName } from './client.ts'

const NO_PASSWORD_SET =
  'ERR AUTH <password> called without any password configured for the default user. ' +
  'Are you sure your configuration is correct?'
const HELLO_NEEDS_AUTH =
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> ' +
  'option can be used to authenticate the client and select the RESP protocol version at the same time'
const INT32_MAX = 2147483647

function auth(call: Call): void {
  const { args, node, reply } = call
  if (args.count > 3) reply.error(SYNTAX_ERROR)
  else if (args.count === 2 && node.users.default.needsNoPassword && node.authenticator === null)
    reply.error(NO_PASSWORD_SET)
  else if (logIn(call)) reply.ok()
  endLoginRequest(call)
}

function hello(call: Call): void {
  runHello(call)
  endLoginRequest(call)
}

function endLoginRequest({ session }: Call): void {
  clearAuthResult(session)
  session.openingRequest = session.requestCount + 1
}

function runHello(call: Call): void {
  const { args, reply, session } = call
  let version = 0
  if (args.count > 1) {
    version = call.integer(1)
    if (Number.isNaN(version)) {
      reply.error('ERR Protocol version is not an integer or out of range')
      return
    }
    if (version !== 2 && version !== 3) {
      reply.error('NOPROTO unsupported protocol version')
      return
    }
  }
  let authAt = 0
  let nameAt = 0
  for (let i = 2; i < args.count; i++) {
    const remaining = args.count - 1 - i
    if (remaining >= 2 && args.is(i, 'AUTH')) {
      authAt = i
      i += 2
    } else if (remaining >= 1 && args.is(i, 'SETNAME')) {
      nameAt = ++i
      if (!isValidClientName(args, nameAt)) {
        reply.error(BAD_CLIENT_NAME)
        return
      }
    } else {
      reply.error(`ERR Syntax error in HELLO option '${printable(args, i)}'`)
      return
    }
  }
  if (authAt !== 0 && !logIn(call)) return
  if (!session.isAuthenticated) {
    reply.error(HELLO_NEEDS_AUTH)
    return
  }
  if (nameAt !== 0) session.name = args.text(nameAt)
  if (version === 2 || version === 3) session.writer.protocol = version
  writeHelloReply(call)
}

function writeHelloReply(call: Call): void {
  const { reply, session } = call
  const zone = availabilityZoneOf(call.node.config.list('roles'))
  reply.map(zone === '' ? 7 : 8)
  reply.bulkText('server')
  reply.bulkText('redis')
  reply.bulkText('version')
  reply.bulkText(REDIS_VERSION)
  reply.bulkText('proto')
  reply.integer(session.protocol)
  reply.bulkText('id')
  reply.integer(session.publicId)
  reply.bulkText('mode')
  reply.bulkText(modeOf(call))
  reply.bulkText('role')
  reply.bulkText(call.node.mesh.health.isReady ? 'master' : 'replica')
  reply.bulkText('modules')
  reply.array(0)
  if (zone === '') return
  reply.bulkText('availability_zone')
  reply.bulkText(zone)
}

/** A subscribed RESP2 client expects only messages, so its PONG has the form of a message. */
function ping(call: Call): void {
  const { args, reply, session } = call
  if (args.count > 2) {
    reply.error(arityError('ping'))
    return
  }
  if (session.subscriptions !== null && session.protocol === 2) {
    reply.array(2)
    reply.bulkText('pong')
    if (args.count === 1) reply.bulkText('')
    else reply.bulk(args.bytes, args.starts[1]!, args.ends[1]!)
  } else if (args.count === 1) reply.pong()
  else reply.bulk(args.bytes, args.starts[1]!, args.ends[1]!)
}

function echo(call: Call): void {
  const { args, reply } = call
  reply.bulk(args.bytes, args.starts[1]!, args.ends[1]!)
}

export function isSelectable(database: number, config: Config): boolean {
  return database >= 0 && database < Math.min(DATABASE_COUNT, config.number('databases'))
}

function select(call: Call): void {
  const { node, reply, session } = call
  const database = call.integer(1)
  if (Number.isNaN(database)) {
    reply.error(NOT_AN_INTEGER)
  } else if (database > INT32_MAX || database < -INT32_MAX - 1) {
    reply.error('ERR value is out of range, value must between -2147483648 and 2147483647')
  } else if (!isSelectable(database, node.config)) {
    reply.error('ERR DB index is out of range')
  } else {
    session.select(database)
    reply.ok()
  }
}

function quit(call: Call): void {
  call.reply.ok()
  call.session.isClosing = true
  call.session.connection.closeAfterFlush()
}

/** Restores the connection's initial state. As in Redis, the library name and version are preserved. */
function reset(call: Call): void {
  const { node, reply, session } = call
  node.monitors.remove(session)
  dropTransaction(call)
  node.channels.forget(session)
  node.tracking.end(session)
  session.select(0)
  session.writer.protocol = 2
  beginLogin(node, session)
  session.name = ''
  session.replyMode = 'on'
  session.isReadonly = false
  useConfiguredLevels(session, node.config)
  session.isNoTouch = false
  session.isNoEvict = false
  session.isNodeScope = node.config.text('command-scope') === 'node'
  session.movingEndpoint = undefined
  session.expectsSentinel = false
  session.traceparent = null
  reply.status('RESET')
}

const ALWAYS_ALLOWED = NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | ALLOW_BUSY

/** HELLO [protover [AUTH username password] [SETNAME name]] */
function isHelloSecret(args: Args, i: number): boolean {
  let at = 2
  while (at < i) {
    if (args.is(at, 'AUTH')) {
      if (i <= at + 2) return true
      at += 3
    } else at += 2
  }
  return false
}

export const connectionCommands: readonly Command[] = [
  {
    name: 'hello',
    arity: -1,
    flags: ALWAYS_ALLOWED,
    group: 'connection',
    serve: hello,
    isSecret: isHelloSecret,
    summary: 'Selects the protocol, optionally authenticates and names the client, and describes the server',
    since: '6.0.0',
    complexity: 'O(1)',
    syntax: '[protover [AUTH username password] [SETNAME clientname]]',
  },
  {
    name: 'auth',
    arity: -2,
    flags: ALWAYS_ALLOWED,
    group: 'connection',
    serve: auth,
    isSecret: () => true,
    summary: 'Authenticates the client',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of passwords defined for the user',
    syntax: '[username] password',
  },
  {
    name: 'ping',
    arity: -1,
    flags: FAST,
    group: 'connection',
    serve: ping,
    isForwardable: true,
    restAccess: 'read',
    // Startup scripts wait for a PONG before starting the next node, which the first needs to form a mesh.
    needsNoUsers: true,
    isAllowedWhileSubscribed: true,
    tips: ['request_policy:all_shards', 'response_policy:all_succeeded'],
    summary: 'Returns PONG, or the given message',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: '[message]',
  },
  {
    name: 'echo',
    arity: 2,
    flags: LOADING | STALE | FAST,
    group: 'connection',
    serve: echo,
    isForwardable: true,
    restAccess: 'read',
    summary: 'Returns the given message',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'message',
  },
  {
    name: 'select',
    arity: 2,
    flags: LOADING | STALE | FAST,
    group: 'connection',
    serve: select,
    findDatabases: () => [1],
    isForwardable: true,
    summary: 'Selects the database for this connection',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'index',
  },
  {
    name: 'quit',
    arity: -1,
    flags: ALWAYS_ALLOWED,
    group: 'connection',
    serve: quit,
    needsNoUsers: true,
    isNeverQueued: true,
    isAllowedWhileSubscribed: true,
    ignoresPause: true,
    summary: 'Replies OK and closes the connection',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: '',
    deprecated: { since: '7.2.0', replacedBy: 'just closing the connection' },
  },
  {
    name: 'reset',
    arity: 1,
    flags: ALWAYS_ALLOWED,
    group: 'connection',
    serve: reset,
    isNeverQueued: true,
    isAllowedWhileSubscribed: true,
    summary: 'Resets the state of the connection',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: '',
  },
]
