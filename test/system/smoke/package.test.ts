/* Installs the package into an empty project as a user would, with its dependencies from the registry, and starts it. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test, { after } from 'node:test'
import { pack } from '../../support/packed.ts'
import { smokeTest } from './smoke-test.ts'

const packed = pack()
after(() => packed.remove())
const project = mkdtempSync(join(dirname(packed.tarball), 'project-'))
writeFileSync(join(project, 'package.json'), '{ "private": true }')
execFileSync('npm', ['install', '--no-audit', '--no-fund', packed.tarball], { cwd: project })
const executable = join(project, 'node_modules/.bin/hypercache')

test('the package has every file that its README and its Next.js guide link to', () => {
  for (const name of ['README.md', 'docs/clients/nextjs.md']) {
    const document = join(project, 'node_modules/hypercache-mesh', name)
    const links = readFileSync(document, 'utf8').match(/(?<=\]\()(?![a-z]+:)[^)#\s]+/g)!
    const deadLinks = links.filter((link) => !existsSync(join(dirname(document), link)))
    assert.deepEqual(deadLinks, [])
  }
})

test('the installed executable starts a mesh, and exits with 0 on SIGTERM', async () => {
  assert.equal(await smokeTest([executable, 'mesh']), 0)
})
