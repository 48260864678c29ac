/**
 * JSON commands that set, read and remove values. Type-specific commands are in json-edits.ts.
 *
 * No JSON-capable server is available as a test oracle. Replies follow the public RedisJSON and valkey-json
 * documentation and what node-redis and @upstash/redis expect. The error messages are our own.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'one-slot'
 * requires a single slot in sharded mode.
 */
import { EVENT_MODULE } from '../../../config/keyspace-events.ts'
import { TYPE_JSON } from '../../../store/entry.ts'
import { documentOf } from '../../../store/json/document.ts'
import { type Json, type JsonLayout, prettyPrint } from '../../../store/json/json-text.ts'
import { arityError, SYNTAX_ERROR } from '../arguments.ts'
import { type Command, READONLY, WRITE } from '../command.ts'
import { writeHelp } from '../help-lines.ts'
import { keyAt, keysFrom } from '../key-specs.ts'
import { abortReply, replyBytesMax } from '../reply-limit.ts'
import { JsonDocument, type Match, unquoted } from './json-document.ts'
import { joinWithCommas, jsonEditCommands, NULL, PATH, WRITE_DENYOOM } from './json-edits.ts'
import { type Expansion, expand, numberOf, parseFormat } from './json-format.ts'
import { applyMergePatch, mergeAll } from './json-merge.ts'
import { JsonError, type JsonPath } from './json-path.ts'
import { type JsonRequest, jsonCommand, jsonRead, noSuchPath, type Result } from './json-request.ts'

const NOT_AT_ROOT = 'ERR new objects must be created at the root'
const COLON = Buffer.from(':')
const EMPTY = Buffer.alloc(0)

function set(request: JsonRequest): Result {
  const { args } = request.call
  const condition = args.count === 5 ? ['NX', 'XX'].find((token) => args.is(4, token)) : undefined
  if (args.count > 4 && condition === undefined) throw new JsonError(SYNTAX_ERROR)
  const text = withValue(request.document(), request.path(2), request.json(3), condition)
  if (text !== undefined) request.store(text)
  return text === undefined ? null : 'OK'
}

/**
 * Returns the document text with `json` set at `path`, or undefined if the condition fails or the path cannot be
 * created.
 */
function withValue(
  document: JsonDocument | undefined,
  path: JsonPath,
  json: Json,
  condition?: string,
): Buffer | undefined {
  if (document === undefined) {
    if (path.steps.length > 0) throw new JsonError(NOT_AT_ROOT)
    return condition === 'XX' ? undefined : json.bytes
  }
  const matches = document.find(path.steps)
  if (condition === (matches.length > 0 ? 'NX' : 'XX')) return undefined
  for (const match of matches) document.replace(match, json)
  if (matches.length === 0) addMember(document, path, json)
  return document.isChanged ? document.result() : undefined
}

/** If the path ends in a member name, adds that member to each matching parent object. */
function addMember(document: JsonDocument, { steps }: JsonPath, { bytes, depth }: Json): void {
  const { isDeep, selectors } = steps.at(-1)!
  const last = selectors[0]!
  if (last.kind === 'index') throw new JsonError('ERR array index out of range')
  if (last.kind !== 'name' || isDeep || selectors.length > 1) return
  for (const parent of new Map(
    document.find(steps.slice(0, -1)).map((child) => [child.start, child]),
  ).values()) {
    if (document.typeOf(parent) !== 'object') continue
    const comma = Buffer.from(parent.end - parent.start > 2 ? ',' : '')
    document.splice(
      parent.end - 1,
      parent.end - 1,
      Buffer.concat([comma, last.name, COLON, bytes]),
      parent.depth + 1 + depth,
    )
  }
}

/** Atomic: all new documents are built before any is stored. */
function mset(request: JsonRequest): Result {
  const { args, database, effects } = request.call
  if (args.count % 3 !== 1) throw new JsonError(arityError('json.mset'))
  const updates = new Map<
    string,
    { readonly at: number; readonly text: Buffer; readonly isRepeated: boolean }
  >()
  for (let at = 1; at < args.count; at += 3) {
    const earlier = updates.get(args.text(at))
    const path = request.path(at + 1)
    const text = withValue(
      earlier ? new JsonDocument(earlier.text, request.work) : request.document(at),
      path,
      request.json(at + 2),
    )
    if (text === undefined)
      throw new JsonError(
        `ERR the path '${path.text.slice(0, 256)}' cannot be created in its document: nothing was set`,
      )
    updates.set(args.text(at), { at, text, isRepeated: earlier !== undefined })
  }
  for (const { at, isRepeated, text } of updates.values()) {
    const ref = request.store(text, at)
    if (isRepeated || request.work.isExpensiveFor(text.length)) effects.put(ref)
    else if (effects.isOn) effects.run(database, 'JSON.SET', args, at, args.copy(at + 1), args.copy(at + 2))
  }
  return 'OK'
}

function merge(request: JsonRequest): Result {
  const [document, path, json] = [request.document(), request.path(2), request.json(3)]
  const matches = document?.find(path.steps) ?? []
  const isRemoval = json.bytes.equals(NULL) && path.steps.length > 0
  if (document === undefined || matches.length === 0) {
    const patch = new JsonDocument(json.bytes, request.work)
    const text =
      isRemoval && document
        ? undefined
        : withValue(document, path, { ...json, bytes: applyMergePatch(patch, patch.root) })
    if (text !== undefined) storeMerged(request, text)
    return text === undefined && !isRemoval ? null : 'OK'
  }
  const ordered = matches.toSorted((a, b) => a.start - b.start)
  if (isRemoval) for (const match of matches) document.remove(match)
  else mergeAll(document, ordered, json, request.work)
  storeMerged(request, document.result())
  return 'OK'
}

function storeMerged(request: JsonRequest, text: Buffer): void {
  const { args, database, effects } = request.call
  const ref = request.store(text)
  if (request.work.isExpensiveFor(text.length)) effects.put(ref)
  else if (effects.isOn) effects.run(database, 'JSON.MERGE', args, 1, args.copy(2), args.copy(3))
}

function get(request: JsonRequest): Result {
  const { call } = request
  const { args } = call
  const layout: Record<string, Buffer> = { indent: EMPTY, newline: EMPTY, space: EMPTY }
  const paths: JsonPath[] = []
  let expansion: Expansion | undefined
  for (let i = 2; i < args.count; i++) {
    const option = Object.keys(layout).find((token) => args.is(i, token.toUpperCase()))
    if (option !== undefined && i + 1 < args.count) layout[option] = args.copy(++i)
    else if (args.is(i, 'FORMAT') && i + 1 < args.count) expansion = parseFormat(call, ++i, 'STRING')
    else if (!args.is(i, 'NOESCAPE')) paths.push(request.path(i))
  }
  const document = request.document()
  if (document === undefined) return null
  if (paths.length === 0) paths.push(request.path(args.count))
  if (expansion !== undefined)
    return paths.map(({ steps }) => document.find(steps).map((match) => expand(document, match, expansion)))
  const distinctPaths = [...new Map(paths.map((path) => [path.text, path])).values()]
  const isLegacy = paths.every((path) => path.isLegacy)
  const valueAt = (path: JsonPath): Buffer => {
    const text = textAt(document, { ...path, isLegacy })
    if (text === null) throw new JsonError(noSuchPath(path))
    return text
  }
  const named = (path: JsonPath): Buffer =>
    Buffer.concat([Buffer.from(JSON.stringify(path.text), 'latin1'), COLON, valueAt(path)])
  const text = paths.length > 1 ? joinWithCommas('{', distinctPaths.map(named), '}') : valueAt(paths[0]!)
  if (Object.values(layout).every(({ length }) => length === 0)) return text
  return (
    prettyPrint(text, layout as unknown as JsonLayout, Math.min(replyBytesMax(call), FORMATTED_BYTES_MAX)) ??
    abortReply(call)
  )
}

const FORMATTED_BYTES_MAX = 128 * 2 ** 20

/** Returns null if a legacy path has no match. */
function textAt(document: JsonDocument, { isLegacy, steps }: JsonPath): Buffer | null {
  const matches = document.find(steps)
  if (isLegacy) return matches.length === 0 ? null : document.bytesOf(matches[0]!)
  return joinWithCommas(
    '[',
    matches.map((match) => document.bytesOf(match)),
    ']',
  )
}

function mget(request: JsonRequest): Result {
  const { call } = request
  const path = request.path(call.args.count - 1)
  return Array.from({ length: call.args.count - 2 }, (_, i) => {
    const ref = call.find(i + 1)
    const isJson = ref !== 0 && call.space.entries.typeOf(ref) === TYPE_JSON
    return isJson ? textAt(new JsonDocument(documentOf(call.space, ref), request.work), path) : null
  })
}

function del(request: JsonRequest): Result {
  const { call } = request
  const [path, document] = [request.path(2), request.document()]
  if (document === undefined) return 0
  if (path.steps.length === 0) {
    call.space.remove(call.peek(1))
    call.notify(EVENT_MODULE, 'json.del', 1)
    return 1
  }
  let [count, removedUpTo] = [0, 0]
  for (const match of document.find(path.steps).sort((a, b) => a.start - b.start)) {
    if (match.start < removedUpTo) continue
    document.remove(match)
    removedUpTo = match.end
    count++
  }
  if (count > 0) request.store(document.result())
  return count
}

function type(request: JsonRequest): Result {
  const [path, document] = [request.path(2), request.document()]
  const types = document?.find(path.steps).map((match) => Buffer.from(document.typeOf(match)))
  const result = (path.isLegacy ? types?.[0] : types) ?? null
  // RedisJSON wraps this reply in an extra array in RESP3, which node-redis unwraps.
  return request.call.reply.protocol === 3 ? [result] : result
}

function resp(request: JsonRequest): Result {
  const [path, document] = [request.path(2), request.document()]
  return document === undefined ? null : request.each(document, path, [], asReply)
}

function asReply(document: JsonDocument, match: Match): Result {
  const kind = document.typeOf(match)
  const children = document.childrenOf(match)
  if (kind === 'array') return ['[', ...children.map((child) => asReply(document, child))]
  if (kind === 'object')
    return ['{', ...children.flatMap((child) => [unquoted(document.nameOf(child)), asReply(document, child)])]
  const bytes = document.bytesOf(match)
  if (kind === 'string') return unquoted(bytes)
  return kind === 'null' ? null : kind === 'boolean' ? String(bytes) : numberOf(bytes)
}

function memory(request: JsonRequest): Result {
  const [path, document] = [request.path(3), request.document(2)]
  if (document === undefined) return path.isLegacy ? 0 : []
  return request.each(document, path, [], (_, { end, start }) => end - start)
}

const MEMORY = jsonCommand('memory', -3, READONLY, memory, PATH, 'Returns the size of values in bytes')
const { since, complexity, group } = MEMORY

export const jsonCommands: readonly Command[] = [
  jsonCommand(
    'set',
    -4,
    WRITE_DENYOOM,
    set,
    'key path value [NX|XX]',
    'Sets a JSON document, or values in it',
  ),
  {
    ...jsonCommand(
      'mset',
      -4,
      WRITE_DENYOOM,
      mset,
      'key path value [key path value ...]',
      'Sets values in several documents atomically',
    ),
    keySpecs: [keysFrom(1, 'RW access update', { step: 3 })],
    effect: 'declared',
    crossNode: 'one-slot',
  },
  {
    ...jsonCommand(
      'merge',
      4,
      WRITE_DENYOOM,
      merge,
      'key path value',
      'Merges a value into a document, by the rules of RFC 7396',
    ),
    effect: 'declared',
  },
  jsonRead(
    'get',
    -2,
    get,
    'key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT STRING|EXPAND1|EXPAND] [path [path ...]]',
    'Returns values as JSON',
  ),
  {
    ...jsonCommand(
      'mget',
      -3,
      READONLY,
      mget,
      'key [key ...] path',
      'Returns the values at one path of several documents',
    ),
    keySpecs: [keysFrom(1, 'RO access', { last: -2 })],
    replicaRead: 'touches',
  },
  jsonCommand(
    'del',
    -2,
    WRITE,
    del,
    PATH,
    'Removes the values at a path, or the whole key for the root path',
  ),
  jsonCommand('forget', -2, WRITE, del, PATH, 'Alias for JSON.DEL'),
  jsonRead('type', -2, type, PATH, 'Returns the types of values'),
  jsonRead('resp', -2, resp, PATH, 'Returns the values at a path as nested RESP arrays'),
  {
    name: 'json.debug',
    arity: -2,
    flags: 0,
    group,
    since,
    complexity,
    syntax: '',
    summary: 'Inspects JSON documents',
    subcommands: [
      { ...MEMORY, name: 'memory', keySpecs: [keyAt(2, 'RO access')], replicaRead: 'touches' },
      {
        name: 'help',
        arity: 2,
        flags: 0,
        group,
        since,
        complexity: 'O(1)',
        syntax: '',
        summary: 'Lists the subcommands',
        serve: ({ reply }) =>
          writeHelp(reply, 'JSON.DEBUG', [
            'MEMORY <key> [<path>]',
            '    Return the size of values in bytes.',
          ]),
      },
    ],
  },
  ...jsonEditCommands,
]
