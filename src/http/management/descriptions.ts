/**
 * Descriptions [Table]: what the OpenAPI document says about the routes that read their requests by themselves: health, REST,
 * items and the page. A test fails if a route has no row, or if a real response does not fit its row.
 */
import { DATABASE } from '../../mesh/management/agent-requests.ts'
import { closed, count, flag, listOf, number, object, oneOf, text } from '../../mesh/management/schema.ts'
import { LEVELS } from '../../session/consistency-level.ts'
import type { Description } from './operation.ts'

/** By method and path. */
type Descriptions = Readonly<Record<string, Description>>

export function descriptions(): Descriptions {
  return {
    'GET /healthz': { summary: 'Whether the process runs', output: object({ status: oneOf(['ok']) }) },
    'GET /readyz': {
      summary: 'Whether a load balancer may send clients to this node',
      statuses: [200, 503],
      output: object({ status: oneOf(['ready', 'not ready', 'draining']) }),
    },
    'GET /metrics': { summary: 'The metrics for Prometheus', mediaType: 'text/plain', output: text() },
    'GET /openapi.json': { summary: 'This document', output: { type: 'object' } },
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
  const result = object({ result: { description: 'The reply of the command.' } })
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
  const expiry = { expires_at: count('Milliseconds since 1970.') }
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
      input: object({ key }, { ...common, local: flag('The copy of this node is enough.') }),
      output: object({ found: flag() }, { item }),
    },
    'DELETE /internal/del': {
      summary: 'Removes a key; needs http-items',
      input: object({ key }, { ...common, ...copy }),
      output: object({ removed: count() }, stamp),
    },
  }
}
