/*
 * Walks the whole command table as a confined user. The arguments are derived from each command's syntax, so a new
 * command is covered without a change here.
 *
 * Every key name and value in the other databases contains HIDDEN, which no request does. It must appear neither in
 * anything that the user receives, nor in the user's own database, and the other databases must not change.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { PUBSUB } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { type ArgumentDocs, parseSyntax } from '../../../../src/redis/commands/documentation/command-docs.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { connect, createClientFixture } from '../../fixtures/client-fixture.ts'
import { runUntil } from '../../harness/data-helpers.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'

const HIDDEN = 'hidden'
/** The most that a confined user can be granted: everything but one harmless admin command. */
const RULES = 'on >p ~* &* +@all -pfselftest db=3'
/** Exists only in the user's database. The other keys are named after a command group, and exist in all databases. */
const OWN_KEY = 'own'
/** An unknown command, which is quoted in an error whatever state the connection is in. */
const END = 'the end'

/** Fills the selected database with a key of each type. */
const FILL = `
  local function fill(value)
    redis.call('flushdb')
    for _, key in ipairs({'generic', 'string', 'bitmap', 'cluster', 'server', value}) do redis.call('set', key, value) end
    redis.call('rpush', 'list', value)
    redis.call('sadd', 'set', value)
    redis.call('zadd', 'sorted-set', 0, value)
    redis.call('hset', 'hash', '0', value)
    redis.call('xadd', 'stream', '1-1', value, value)
    redis.call('geoadd', 'geo', 0, 0, value)
    redis.call('pfadd', 'hyperloglog', value)
    redis.call('json.set', 'json', '$', cjson.encode({value}))
  end`
/** Returns the contents of the other databases, and of the user's. Then restores them all. */
const INSPECT_AND_FILL = `${FILL}
  local function contents(database)
    redis.call('select', database)
    local keys = redis.call('keys', '*')
    table.sort(keys)
    for i, key in ipairs(keys) do keys[i] = database .. key .. redis.call('pttl', key) .. redis.call('dump', key) end
    return table.concat(keys)
  end
  local others = {}
  for database = 0, 15 do if database ~= 3 then others[#others + 1] = contents(database) end end
  local isCopied = string.find(contents(3), '${HIDDEN}') ~= nil
  fill('${OWN_KEY}')
  for _, database in ipairs({0, 5}) do redis.call('select', database) fill('${HIDDEN}') end
  return {redis.sha1hex(table.concat(others)), isCopied}`
const IN_SCRIPT = ['EVAL', "redis.pcall('select', 0) return redis.pcall(unpack(ARGV))", '0']

/** A word of a request, or an argument that needs a value. */
type Word = string | ArgumentDocs

/** The shortest form of the arguments, and then one form for each optional argument and each alternative. */
function formsOf(args: readonly ArgumentDocs[]): Word[][] {
  const choices = args.map((arg) => (arg.isOptional ? [[], ...formsOfArgument(arg)] : formsOfArgument(arg)))
  const shortest = choices.map((forms) => forms[0]!)
  const others = choices.flatMap((forms, at) => forms.slice(1).map((form) => shortest.with(at, form).flat()))
  return [shortest.flat(), ...others]
}

function formsOfArgument(arg: ArgumentDocs): Word[][] {
  const token = arg.token === undefined ? [] : [arg.token]
  if (arg.type === 'pure-token') return [token]
  if (arg.parts.length === 0) return [[...token, arg]]
  const forms = arg.type === 'oneof' ? arg.parts.flatMap(formsOfArgument) : formsOf(arg.parts)
  return forms.map((form) => [...token, ...form])
}

/** Each form, with values that name other databases, their keys and their slots. */
function requestsOf(spec: CommandSpec, hiddenSlot: string): string[][] {
  const attempts = [
    { key: spec.group, values: ['0'] },
    { key: spec.group, values: ['3', '0'] },
    { key: spec.group, values: ['*'] },
    { key: OWN_KEY, values: ['0'] },
    { key: OWN_KEY, values: [hiddenSlot, '9'] },
  ]
  const requests = formsOf(parseSyntax(spec.syntax, spec.argumentTypes)).flatMap((form) =>
    attempts.map(({ key, values }) => {
      let valueCount = 0
      const words = form.map((word) => {
        if (typeof word === 'string') return word
        if (word.type === 'key') return key
        if (word.token === 'BLOCK' || word.name === 'numkeys') return '1'
        if (word.name === 'timeout') return spec.timeout === 0 ? '1' : '0.001'
        return values[valueCount++ % values.length]!
      })
      return [...spec.fullName.split('|'), ...words]
    }),
  )
  return [...new Map(requests.map((request) => [String(request), request])).values()]
}

function createWalk() {
  const { at, mesh, primary, replica } = createClientFixture(() => ({
    'mesh-secret': 'a secret of the simulated mesh',
    'enable-debug-command': 'yes',
    'notify-keyspace-events': 'KEA',
    'slowlog-log-slower-than': '0',
    requirepass: 'top',
  }))
  const admin = at(primary)
  admin.call('AUTH top')
  assert.equal(admin.call(`ACL SETUSER app ${RULES}`), '+OK')
  const edges = new EdgeNodes(mesh, 1)
  edges.start(1, undefined, 'app')
  runUntil(mesh, 'the edge nodes serve', () => edges.areStable)
  const inspectAndFill = (): string => admin.call(['EVAL', INSPECT_AND_FILL, '0'])
  inspectAndFill()
  const intact = inspectAndFill()
  assert.match(intact, /^\["\w{40}", \(nil/)
  const hiddenSlot = admin.call(`CLUSTER KEYSLOT ${HIDDEN}`).slice(1)

  /** A client that selects a database before it logs in stays there, like one whose user has lost that database. */
  const start = (node: DataNode, database: number, requests: readonly string[][]) => {
    const client = connect(mesh, node)
    // A node with the user's edge key refuses its password, but limits the default user in the same way.
    const login = ['HELLO 3 AUTH default top', `SELECT ${database}`, 'AUTH app p'].map((line) =>
      line.split(' '),
    )
    const all = [...login, ...requests, ['DISCARD'], ['CLIENT', 'REPLY', 'ON'], [END]]
    client.write(Buffer.concat(all.map((request) => encodeRequest(request))))
    return client
  }

  /** Returns what the command has revealed or changed. */
  const leaksOf = (spec: CommandSpec): string[] => {
    const direct = requestsOf(spec, hiddenSlot)
    const scripted = direct.map((request) => [...IN_SCRIPT, ...request])
    const requests = [...direct, ...scripted, ['MULTI'], ...direct, ['EXEC']]
    const clients = [
      start(mesh.nodes[replica]!, 0, requests),
      start(mesh.nodes[replica]!, 5, requests),
      ...edges.nodes.map((edge) => start(edge, 0, direct)),
    ]
    const hasEnded = ({ replies, state }: (typeof clients)[number]): boolean =>
      state.isClosed || replies.some((reply) => reply.includes(END))
    runUntil(mesh, `the replies to ${spec.fullName}`, () => clients.every(hasEnded), 1)
    // The clients may be listening now, and this touches the hidden keys.
    const state = inspectAndFill()
    mesh.world.runFor(10)
    for (const { close } of clients) close()
    const revealing = clients.flatMap(({ replies }) => replies.filter((reply) => reply.includes(HIDDEN)))
    const leaks = [...revealing.slice(0, 1), ...(state === intact ? [] : ['the databases have changed'])]
    return leaks.map((leak) => `${spec.fullName}: ${leak.slice(0, 200)}`)
  }
  const specs = mesh.up[0]!.node.table.byNumber.filter(({ subcommands }) => subcommands.length === 0)
  return { at, leaksOf, replica, specs }
}

test('no command lets a confined user read or change another database, through a replica or an edge node', () => {
  const { leaksOf, specs } = createWalk()
  assert.ok(specs.length > 400)
  assert.deepEqual(specs.flatMap(leaksOf), [])
})

test('the walk notices a command whose definition hides its use of another database', (context) => {
  const { leaksOf, specs } = createWalk()
  for (const [name, mistake] of [
    ['hgetall', { databaseUse: 'none' }],
    ['cluster|getkeysinslot', { databaseUse: 'none' }],
    ['flushall', { databaseUse: 'selected' }],
    ['copy', { findDatabases: undefined }],
    ['move', { findDatabases: undefined }],
    ['swapdb', { findDatabases: undefined }],
  ] as const) {
    // All nodes of a process share the table.
    const spec = specs.find(({ fullName }) => fullName === name)!
    const wrong = context.mock.property(spec, 'databaseChecks', { ...spec.databaseChecks, ...mistake })
    assert.notDeepEqual(leaksOf(spec), [], name)
    wrong.mock.restore()
  }
})

test('not even the existence of keys is revealed in a database that the user may not use', () => {
  const { at, replica, specs } = createWalk()
  const { call } = at(replica)
  for (const request of ['AUTH top', 'SELECT 5', 'AUTH app p']) call(request)
  for (const spec of specs) {
    const usesKeys = spec.run !== undefined || spec.keySpecs.length > 0
    if (!usesKeys || (spec.flags & PUBSUB) !== 0) continue
    assert.match(call(requestsOf(spec, '0')[0]!), /^-NOPERM No permissions to access database/, spec.fullName)
  }
})
