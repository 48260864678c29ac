/*
 * Usage: node fill-npm-cache.mjs TARBALL
 *
 * Installs the tarball once from a temporary registry on loopback, which serves the required production dependencies
 * in the repository's node_modules. Afterwards npm and npx can install it offline from the same cache. Prints the URL of
 * the registry, which is part of the cache keys.
 */
import { execFile, execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const readJson = (...path) => JSON.parse(readFileSync(join(ROOT, ...path), 'utf8'))

const bodies = new Map()
const server = createServer((request, response) => {
  const body = bodies.get(decodeURIComponent(request.url.slice(1)))
  response.writeHead(body === undefined ? 404 : 200).end(body)
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const registry = `http://127.0.0.1:${server.address().port}/`

for (const [path, { dev, devOptional, optional }] of Object.entries(readJson('package-lock.json').packages)) {
  if (path === '' || dev || devOptional || optional) continue
  const manifest = readJson(path, 'package.json')
  const { name, version } = manifest
  const archive = execFileSync('tar', ['-czf', '-', basename(path)], {
    cwd: join(ROOT, dirname(path)),
    maxBuffer: 2 ** 26,
  })
  const integrity = `sha512-${createHash('sha512').update(archive).digest('base64')}`
  const dist = { tarball: `${registry}${name}.tgz`, integrity }
  bodies.set(`${name}.tgz`, archive)
  bodies.set(name, JSON.stringify({ name, versions: { [version]: { ...manifest, dist } } }))
}

const tarball = process.argv[2]
const project = mkdtempSync(join(dirname(tarball), 'fill-cache-'))
const flags = ['--no-offline', '--no-audit', '--no-update-notifier', '--noproxy=127.0.0.1']
await promisify(execFile)('npm', [
  'install',
  ...flags,
  `--registry=${registry}`,
  `--prefix=${project}`,
  tarball,
])
server.close()
console.log(registry)
