/**
 * OpenAPI [Rule]: makes the OpenAPI 3.1 document of a node from its table of routes, when somebody asks for it.
 */
import { VERSION } from '../../config/version.ts'
import { object, text } from '../../mesh/management/schema.ts'
import { tokenNameOf } from '../http-admission.ts'
import type { Json } from '../item-json.ts'
import { ENDPOINTS } from '../rest/endpoints.ts'
import type { Route } from '../route.ts'
import { descriptions } from './descriptions.ts'
import type { Description } from './operation.ts'

type Address = Pick<Route, 'method' | 'path' | 'access'>
type Described = Address & Description

const JSON_TYPE = 'application/json'

/** The paths of the REST API that are no plain commands. They have no rows in the table of routes. */
export function restRoutes(): Address[] {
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
    serve: (_context, _visit, respond) => {
      body ??= JSON.stringify(documentOf([...routes(), ...restRoutes()]))
      respond({ status: 200, body })
    },
  }
}

function documentOf(routes: readonly Address[]): Json {
  const others = descriptions()
  const paths: Record<string, Json> = {}
  for (const route of routes) {
    const described = { ...others[`${route.method} ${route.path}`], ...route } as Described
    const path = route.path.replace(/:(\w+)$/, '{$1}')
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf(described) }
  }
  const refusal = object({ error: text('For people.') }, { code: text('For programs.') })
  return {
    openapi: '3.1.0',
    info: {
      title: 'HyperCache Mesh',
      version: VERSION,
      description:
        'The fixed routes of a node. Any other path is a Redis command with its arguments, such as /get/key.',
    },
    paths,
    components: {
      responses: {
        Refusal: {
          description: 'The request was refused, or has failed.',
          content: { [JSON_TYPE]: { schema: refusal } },
        },
      },
      securitySchemes: {
        header: { type: 'http', scheme: 'bearer' },
        query: { type: 'apiKey', in: 'query', name: '_token' },
      },
    },
  }
}

function operationOf(route: Described): Json {
  const { access, mediaType = JSON_TYPE, method, output, path, statuses = [200], summary } = route
  const response = { description: summary, content: { [mediaType]: { schema: output } } }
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
