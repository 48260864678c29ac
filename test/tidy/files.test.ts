/**
 * Tests the length, head comment, name and place of files, their banned texts, and the links in documents.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import path from 'node:path'
import test from 'node:test'
import {
  filesBelow,
  functionsOf,
  ROOT,
  readSource,
  readText,
  type SourceFile,
} from '../support/repository.ts'
import { BANNED_NAMES, BANNED_TEXTS, FILE_LINES_MAX, FUNCTION_LINES_MAX, TOP_LEVEL } from './house.ts'

const sources: readonly SourceFile[] = ['src', 'resp', 'gossip']
  .flatMap((directory) => filesBelow(directory, '.ts'))
  .map(readSource)
const tests: readonly SourceFile[] = ['test', 'examples']
  .flatMap((directory) => filesBelow(directory, '.ts'))
  .map(readSource)
const all = [...sources, ...tests]

const TEXT_FILE = /\.(?:ts|js|mjs|json|md|yml|yaml|conf|sh)$|^\.ci\/|^[^/]+$/

function textFiles(): string[] {
  const files = TOP_LEVEL.flatMap((name) =>
    statSync(path.join(ROOT, name)).isDirectory() ? filesBelow(name) : [name],
  )
  return files.filter((file) => TEXT_FILE.test(file))
}

function lineCount(text: string): number {
  return text.split('\n').length - (text.endsWith('\n') ? 1 : 0)
}

test('git tracks only the listed files and folders at the top level', {
  skip: !existsSync(path.join(ROOT, '.git')) && 'this copy of the sources is not a git clone',
}, () => {
  const tracked = execFileSync('git', ['ls-files', '-z'], { cwd: ROOT, encoding: 'utf8' })
  const names = new Set(tracked.match(/(?<=^|\0)[^/\0]+/g))
  assert.deepEqual([...names].sort(), TOP_LEVEL.toSorted())
})

test(`a file has at most ${FILE_LINES_MAX} lines`, () => {
  const tooLong = all.filter(({ text }) => lineCount(text) > FILE_LINES_MAX)
  assert.deepEqual(
    tooLong.map(({ path, text }) => `${path}: ${lineCount(text)}`),
    [],
  )
})

test(`a function has at most ${FUNCTION_LINES_MAX} lines`, () => {
  const tooLong = sources.flatMap(({ path, code }) =>
    functionsOf(code)
      .filter(({ length }) => length > FUNCTION_LINES_MAX)
      .map(({ line, length }) => `${path}:${line}: ${length}`),
  )
  assert.deepEqual(tooLong, [])
})

test('no npm script has a pre or post script, because .npmrc disables them', () => {
  const { scripts } = JSON.parse(readText('package.json')) as { scripts: Record<string, string> }
  const around = Object.keys(scripts).filter((name) => {
    const other = name.replace(/^(?:pre|post)/, '')
    return other !== name && Object.hasOwn(scripts, other)
  })
  assert.deepEqual(around, [])
})

test('every file except a test begins with a comment', () => {
  const bare = all.filter(({ path, text }) => !path.endsWith('.test.ts') && !/^(?:#!.*\n)?\/[*/]/.test(text))
  assert.deepEqual(
    bare.map(({ path }) => path),
    [],
  )
})

test('names are kebab-case, and no name is generic like utils or helpers', () => {
  const odd = all.filter(({ path }) =>
    path
      .replace(/(?:\.test|\.bench|\.d)?\.ts$/, '')
      .split('/')
      .some((segment) => !/^[a-z0-9]+(?:-[a-z0-9]+)*$/.test(segment) || BANNED_NAMES.test(segment)),
  )
  assert.deepEqual(
    odd.map(({ path }) => path),
    [],
  )
})

test('no file holds unfinished notes, package registries or paths of one machine', () => {
  const violations: string[] = []
  for (const file of textFiles()) {
    const text = readText(file)
    for (const [name, pattern] of BANNED_TEXTS) {
      const at = text.search(pattern)
      if (at !== -1) violations.push(`${file}:${text.slice(0, at + 1).split('\n').length} holds ${name}`)
    }
  }
  assert.deepEqual(violations, [])
})

/** The anchors that GitHub generates from the headings of a file. */
function anchorsOf(file: string): string[] {
  const headings = readText(file).match(/^#+ .+$/gm) ?? []
  return headings.map((heading) =>
    heading
      .replace(/^#+ /, '')
      .toLowerCase()
      .replace(/[^\w\s-]/g, '')
      .replaceAll(' ', '-'),
  )
}

test('links between documents point to existing files and headings', () => {
  const violations: string[] = []
  for (const file of textFiles().filter((name) => name.endsWith('.md'))) {
    const prose = readText(file).replace(/```[\s\S]*?```/g, '')
    for (const [, link] of prose.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(link!)) continue
      const [name, anchor] = link!.split('#')
      const target = name === '' ? file : path.join(path.dirname(file), name!)
      const isThere = existsSync(path.join(ROOT, target))
      if (!isThere || (anchor !== undefined && !anchorsOf(target).includes(anchor)))
        violations.push(`${file}: ${link}`)
    }
  }
  assert.deepEqual(violations, [])
})

test('files and folders named in documents exist', () => {
  const named = /(?<![[\w/.-])(?:src|resp|gossip|test|examples|docs)\/[\w./-]*[\w/]/g
  const missing = textFiles()
    .filter((file) => file.endsWith('.md'))
    .flatMap((file) => [...readText(file).matchAll(named)].map(([target]) => ({ file, target })))
    .filter(({ target }) => !existsSync(path.join(ROOT, target)))
  assert.deepEqual(
    missing.map(({ file, target }) => `${file}: ${target}`),
    [],
  )
})
