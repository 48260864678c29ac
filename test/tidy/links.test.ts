/**
 * Checks that the links and file paths in the documentation are valid.
 */
import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import test from 'node:test'
import { filesBelow, ROOT, readText } from '../support/repository.ts'

const DOCUMENTS = [
  ...readdirSync(ROOT).filter((name) => /^[A-Z]+\.md$/.test(name)),
  ...['.github', 'docs', 'examples', 'src', 'resp', 'gossip', 'test'].flatMap((directory) =>
    filesBelow(directory, '.md'),
  ),
]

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
  for (const file of DOCUMENTS) {
    const prose = readText(file).replace(/```[\s\S]*?```/g, '')
    for (const [, link] of prose.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(link!)) continue
      const [name, anchor] = link!.split('#')
      const target = name === '' ? file : path.join(path.dirname(file), name!)
      const exists = existsSync(path.join(ROOT, target))
      if (!exists || (anchor !== undefined && !anchorsOf(target).includes(anchor)))
        violations.push(`${file}: ${link}`)
    }
  }
  assert.deepEqual(violations, [])
})

test('files and directories named in documents exist', () => {
  const named = /(?<![[\w/.-])(?:src|resp|gossip|test|examples|docs)\/[\w./-]*[\w/]/g
  const missing = DOCUMENTS.flatMap((file) =>
    [...readText(file).matchAll(named)].map(([target]) => ({ file, target })),
  ).filter(({ target }) => !existsSync(path.join(ROOT, target)))
  assert.deepEqual(
    missing.map(({ file, target }) => `${file}: ${target}`),
    [],
  )
})
