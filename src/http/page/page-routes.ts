/**
 * Serves the web page's static files from assets/, which the package has inlined. They contain no data: the page
 * fetches that from the management routes and the REST API with the user's token.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { extname } from 'node:path'
import { problem } from '../problem.ts'
import { errorResponse, type HttpResponse, type Route } from '../route.ts'

const INDEX = 'index.html'

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/**
 * Trusted Types are required and no policy is allowed, so the browser never parses a string, such as a key name, as
 * HTML.
 */
const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
}

let files: ReadonlyMap<string, HttpResponse> | undefined

function readAssets(): [name: string, text: string][] {
  if (typeof BUILD_PAGE_ASSETS !== 'undefined') return JSON.parse(BUILD_PAGE_ASSETS)
  const directory = new URL('assets/', import.meta.url)
  return readdirSync(directory).map((name) => [name, readFileSync(new URL(name, directory), 'utf8')])
}

function readFiles(): Map<string, HttpResponse> {
  const responses = new Map<string, HttpResponse>()
  for (const [name, text] of readAssets()) {
    const type = CONTENT_TYPES[extname(name)]
    if (type === undefined) continue
    responses.set(name, {
      status: 200,
      body: Buffer.from(text),
      headers: { ...HEADERS, 'content-type': type },
    })
  }
  return responses
}

const serve: Route['serve'] = (_context, { parameter }, respond) => {
  files ??= readFiles()
  respond(
    files.get(parameter || INDEX) ?? errorResponse(problem(404, 'NOT_FOUND', 'the page has no such file')),
  )
}

export const PAGE_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/', access: 'page', serve },
  { method: 'GET', path: '/page/:file', access: 'page', serve },
]
