/**
 * Repository hygiene that no linter covers. Rules for code are in biome.json, knip.jsonc and .dependency-cruiser.cjs.
 */
import assert from 'node:assert/strict'
import { existsSync, statSync } from 'node:fs'
import path from 'node:path'
import test from 'node:test'
import { filesBelow, git, ROOT, readText } from '../support/repository.ts'

const TOP_LEVEL = [
  '.ci',
  '.dependency-cruiser.cjs',
  '.editorconfig',
  '.github',
  '.gitignore',
  '.npmrc',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'LICENSE',
  'README.md',
  'SECURITY.md',
  'biome.json',
  'docs',
  'examples',
  'gossip',
  'knip.jsonc',
  'package-lock.json',
  'package.json',
  'resp',
  'src',
  'test',
  'tsconfig.build.json',
  'tsconfig.json',
]

/** A registry host in the lockfile, or an absolute path, would tie the repository to one environment. */
const REGISTRY_HOST = /\bregistry\.(?:[a-z0-9-]+\.)*[a-z]{2,}\b(?!\()|npmjs\.(?:com|org)/
const LOCAL_PATH = /(?:^|[\s'"`(=])\/(?:home|root|work|Users)\/[A-Za-z.]/m
/** A call with three or more arguments, which may contain one level of brackets. */
const RANGED_COMPARE = /\.compare\((?:(?:[^(){},]|\([^()]*\))+,){2}\s*[^\s)]/
const PRIVATE_ACCESSOR = /^\s+(?:static )?[gs]et #/m
const CLASS_DECLARATION = /^(?:export )?(?:abstract )?class (\w+)/gm
const TEXT_FILE = /\.(?:ts|js|mjs|json|md|yml|yaml|conf|sh)$|^\.ci\/|^[^/]+$/

function textFiles(): string[] {
  const files = TOP_LEVEL.flatMap((name) =>
    statSync(path.join(ROOT, name)).isDirectory() ? filesBelow(name) : [name],
  )
  return files.filter((file) => TEXT_FILE.test(file))
}

test('git tracks only the listed files and directories at the top level', {
  skip:
    (!existsSync(path.join(ROOT, '.git')) && 'this copy of the sources is not a git clone') ||
    (git('--version') === undefined && 'git is not installed'),
}, () => {
  const tracked = git('ls-files', '-z')!
  const names = new Set(tracked.match(/(?<=^|\0)[^/\0]+/g))
  assert.deepEqual([...names].sort(), TOP_LEVEL.toSorted())
})

test('no npm script has a pre or post script, because .npmrc disables them', () => {
  const { scripts } = JSON.parse(readText('package.json')) as { scripts: Record<string, string> }
  const hooks = Object.keys(scripts).filter((name) => {
    const other = name.replace(/^(?:pre|post)/, '')
    return other !== name && Object.hasOwn(scripts, other)
  })
  assert.deepEqual(hooks, [])
})

test('every source file except a test begins with a comment', () => {
  const sources = textFiles().filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
  assert.deepEqual(
    sources.filter((file) => !/^(?:#!.*\n)?\/[*/]/.test(readText(file))),
    [],
  )
})

test('no two classes in src/ have the same name', () => {
  const classes = filesBelow('src')
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [...readText(file).matchAll(CLASS_DECLARATION)].map(([, name]) => ({ file, name })))
  const byName = Map.groupBy(classes, ({ name }) => name)
  assert.deepEqual(
    [...byName.values()].filter(({ length }) => length > 1),
    [],
  )
})

test('no file contains a registry host or a machine-specific path', () => {
  const violations: string[] = []
  for (const file of textFiles()) {
    const text = readText(file)
    for (const pattern of [REGISTRY_HOST, LOCAL_PATH]) {
      const at = text.search(pattern)
      if (at !== -1) violations.push(`${file}:${text.slice(0, at + 1).split('\n').length} matches ${pattern}`)
    }
  }
  assert.deepEqual(violations, [])
})

test('product code compares ranges with compareBytes, because buffer.compare rejects valid ranges under Deno', () => {
  const sources = ['src', 'resp', 'gossip'].flatMap((name) => filesBelow(name))
  assert.deepEqual(
    sources.filter((file) => RANGED_COMPARE.test(readText(file))),
    [],
  )
})

test('product code has no private accessors, which cost ten times as much as private methods in V8', () => {
  const sources = ['src', 'resp', 'gossip'].flatMap((name) => filesBelow(name))
  assert.deepEqual(
    sources.filter((file) => PRIVATE_ACCESSOR.test(readText(file))),
    [],
  )
})

test('the architecture page lists exactly the folders that are layers', () => {
  const layers = readText('.dependency-cruiser.cjs').match(/const LAYERS = \[.*?\n\]/s)![0]
  const folders = Array.from(layers.matchAll(/'([^']+)'/g), ([, folder]) => folder)
  const rows = readText('docs/internals/architecture.md').matchAll(/^\| `([\w/-]+\/)` \|/gm)
  const listed = Array.from(rows, ([, folder]) => folder)
  assert.deepEqual(['src/', ...listed].toSorted(), folders.toSorted())
})
