/**
 * Generates the node's OpenAPI 3.1 document from the route table on first request.
 */
import { VERSION } from '../../config/version.ts'
import { DATABASE } from '../../node/management/agent-requests.ts'
import { closed, count, flag, listOf, number, object, oneOf, text } from '../../node/management/schema.ts'
import { LEVELS } from '../../redis/session/consistency-level.ts'
import { tokenNameOf } from '../http-admission.ts'
import type { Json } from '../item-json.ts'
import { MESSAGE_PACK_TYPE } from '../protocol/negotiation.ts'
import { ENDPOINTS } from '../rest/endpoints.ts'
import type { Route } from '../route.ts'
import type { Description } from './operation.ts'

type RouteId = Pick<Route, 'method' | 'path' | 'access'>
type Described = RouteId & Description

const JSON_TYPE = 'application/json'

/** REST API paths that are not plain commands. They are not in the route table. */
export function restRoutes(): RouteId[] {
  return [
    ...[...ENDPOINTS.keys()].map((path) => ({ method: 'POST', path, access: 'read' }) as const),
    { method: 'GET', path: '/subscribe/:channel', access: 'read' },
    { method: 'GET', path: '/psubscribe/:pattern', access: 'write' },
    { method: 'GET', path: '/monitor', access: 'write' },
  ]
}

/** `routes` is a function, because this route is one of them. */
export function openApiRoute(routes: () => readonly Route[]): Route {
  let body: string | undefined
  return {
    method: 'GET',
    path: '/openapi.json',
    access: 'page',
    serve: (_context, _request, respond) => {
      body ??= JSON.stringify(documentOf([...routes(), ...restRoutes()]))
      respond({ status: 200, body })
    },
  }
}

function documentOf(routes: readonly RouteId[]): Json {
  const others = descriptions()
  const paths: Record<string, Json> = {}
  for (const route of routes) {
    const described = { ...others[`${route.method} ${route.path}`], ...route } as Described
    const path = route.path.replace(/:(\w+)$/, '{$1}')
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf(described) }
  }
  const refusal = object({ error: text('Human-readable.') }, { code: text('Machine-readable.') })
  return {
    openapi: '3.1.0',
    info: {
      title: 'HyperCache Mesh',
      version: VERSION,
      description:
        'The fixed routes of a node. Any other path is a Redis command with its arguments, such as /get/key. ' +
        'Responses are MessagePack if Accept names application/msgpack, and long ones are compressed if Accept-Encoding names br or gzip.',
    },
    paths,
    components: {
      responses: {
        Refusal: {
          description: 'The request was refused, or has failed.',
          content: inBothFormats(refusal),
        },
      },
      securitySchemes: {
        header: { type: 'http', scheme: 'bearer' },
        query: { type: 'apiKey', in: 'query', name: '_token' },
      },
    },
  }
}

function inBothFormats(schema: unknown, packed = schema): Json {
  return { [JSON_TYPE]: { schema }, [MESSAGE_PACK_TYPE]: { schema: packed } }
}

function operationOf(route: Described): Json {
  const { access, mediaType, method, output, packedOutput, path, statuses = [200], summary } = route
  const response = {
    description: summary,
    content: mediaType ? { [mediaType]: { schema: output } } : inBothFormats(output, packedOutput),
  }
  const words = path.match(/[a-z]+/g) ?? ['root']
  return {
    operationId: method.toLowerCase() + words.map((word) => word[0]!.toUpperCase() + word.slice(1)).join(''),
    summary,
    ...(access === 'public' || access === 'page'
      ? { security: [] }
      : {
          description: `Needs at least the ${tokenNameOf(access)}.`,
          security: [{ header: [access] }, { query: [access] }],
        }),
    ...requestOf(route),
    responses: {
      ...Object.fromEntries(statuses.map((status) => [status, response])),
      default: { $ref: '#/components/responses/Refusal' },
    },
  }
}

function requestOf({ input, method, path }: Described): Json {
  if (input === undefined) return {}
  if (method === 'POST')
    return {
      requestBody: { required: input.required?.length !== 0, content: { [JSON_TYPE]: { schema: input } } },
    }
  const parameters = Object.entries(input.properties ?? {}).map(([name, schema]) => {
    return {
      name,
      in: path.endsWith(`:${name}`) ? 'path' : 'query',
      required: input.required!.includes(name),
      schema,
    }
  })
  return { parameters }
}

/** Keyed by method and path. */
type Descriptions = Readonly<Record<string, Description>>

/**
 * OpenAPI descriptions of the routes that parse their own requests: health, REST, items and the web page. A test fails
 * if a route has no description or a real response does not match it.
 */
export function descriptions(): Descriptions {
  return {
    'GET /healthz': { summary: 'Whether the process is running', output: object({ status: oneOf(['ok']) }) },
    'GET /readyz': {
      summary: 'Whether a load balancer may send clients to this node',
      statuses: [200, 503],
      output: object({ status: oneOf(['ready', 'not ready', 'draining']) }),
    },
    'GET /primaryz': {
      summary: 'Whether this node is ready and a primary, so that a load balancer should prefer it',
      statuses: [200, 503],
      output: object({ status: oneOf(['primary', 'not primary', 'not ready', 'draining']) }),
    },
    'GET /metrics': { summary: 'The metrics for Prometheus', mediaType: 'text/plain', output: text() },
    'GET /openapi.json': { summary: 'This document', mediaType: JSON_TYPE, output: { type: 'object' } },
    'GET /': { summary: 'The web page', mediaType: 'text/html', output: text() },
    'GET /page/:file': {
      summary: 'A script, style sheet or icon of the web page',
      input: object({ file: text() }),
      mediaType: '*/*',
      output: text(),
    },
    ...restDescriptions(),
    ...itemDescriptions(),
  }
}

function restDescriptions(): Descriptions {
  const command = listOf({ anyOf: [text(), number(), flag()] }, 'The name of a command, then its arguments.')
  const result = object({
    result: { description: 'The reply of the command. In MessagePack, keys and values have the type bin.' },
  })
  const batch = { input: listOf(command), output: listOf({ anyOf: [result, object({ error: text() })] }) }
  const stream = { mediaType: 'text/event-stream', output: text('One event for each reply.') }
  return {
    'POST /': { summary: 'Runs one command; a write needs the http-token', input: command, output: result },
    'POST /pipeline': { summary: 'Runs several commands in order', ...batch },
    'POST /multi-exec': { summary: 'Runs several commands as a transaction', ...batch },
    'GET /subscribe/:channel': {
      summary: 'The messages of a channel',
      input: object({ channel: text() }),
      ...stream,
    },
    'GET /psubscribe/:pattern': {
      summary: 'The messages of all channels that match',
      input: object({ pattern: text() }),
      ...stream,
    },
    'GET /monitor': { summary: 'The commands that this node runs', ...stream },
  }
}

function itemDescriptions(): Descriptions {
  const encoding = oneOf(['utf8', 'base64'])
  const [key, value] = [text(), text()]
  const common = { key_encoding: encoding, database: DATABASE, consistency: oneOf(LEVELS) }
  const stamp = { version: count(), term: count() }
  const copy = { ...stamp, replicate: flag('false: this node alone applies the given version and term.') }
  const expiry = { expires_at: count('Milliseconds since the Unix epoch.') }
  const bytes = { description: 'Bytes, with the type bin.' }
  const item = object({ key, key_encoding: encoding, value, value_encoding: encoding, ...stamp }, expiry)
  return {
    'POST /internal/set': {
      summary: 'Writes a string; needs http-items',
      input: closed(
        object(
          { key, value },
          { ...common, ...copy, ...expiry, value_encoding: encoding, expiration_ms: count() },
        ),
      ),
      output: object({}, stamp),
    },
    'GET /internal/get': {
      summary: 'Reads a string with its version; needs http-items',
      input: object({ key }, { ...common, local: flag("Allow a read from this node's local copy.") }),
      output: object({ found: flag() }, { item }),
      packedOutput: object(
        { found: flag() },
        { item: object({ key: bytes, value: bytes, ...stamp }, expiry) },
      ),
    },
    'DELETE /internal/del': {
      summary: 'Removes a key; needs http-items',
      input: object({ key }, { ...common, ...copy }),
      output: object({ removed: count() }, stamp),
    },
  }
}
