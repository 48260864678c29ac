/**
 * Tests that imports follow the layers, only adapters use Node.js, and packages are declared. The rules are rows in house.ts.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { filesBelow, readSource, readText, type SourceFile } from '../support/repository.ts'
import {
  ADAPTER_WORDS,
  ADAPTERS,
  BUNDLED_PACKAGES,
  ENTRANCES,
  FOLDERS_WITH_AN_INDEX,
  HARMLESS_MODULES,
  LAYERS,
} from './house.ts'

const sources: readonly SourceFile[] = ['src', 'resp', 'gossip']
  .flatMap((directory) => filesBelow(directory, '.ts'))
  .map(readSource)
const paths = new Set(sources.map(({ path }) => path))

/** Compares the full list, so that one run shows all violations. */
function expectNone(violations: readonly string[]): void {
  assert.deepEqual(violations, [])
}

function isIn(path: string, place: string): boolean {
  return place.split(' ').some((part) => (part.endsWith('/') ? path.startsWith(part) : path === part))
}

function layerOf(path: string): { level: number; place: string } | undefined {
  for (const [level, places] of LAYERS.entries()) {
    const place = places.find((candidate) => isIn(path, candidate))
    if (place !== undefined) return { level, place }
  }
  return undefined
}

test('every file has its place in the table of layers', () => {
  expectNone([...paths].filter((path) => layerOf(path) === undefined))
})

test('imports stay in their place or go to a lower layer, including type imports', () => {
  const violations: string[] = []
  for (const { path, imports } of sources) {
    for (const { specifier, target } of imports) {
      if (!specifier.startsWith('.')) continue
      const from = layerOf(path)
      const to = layerOf(target)
      const isDown =
        from !== undefined && to !== undefined && (to.level < from.level || to.place === from.place)
      if (!isDown) violations.push(`${path} imports ${target}`)
    }
  }
  expectNone(violations)
})

test('only the key groups use the plain hash slot: all other code asks them for the slot of a key', () => {
  const users = [...paths].filter((path) => /import \{[^}]*\bslotOf\b/.test(readText(path)))
  assert.deepEqual(users, ['src/store/index/key-groups.ts'])
})

/** Finds import cycles, direct or indirect. Each group of files is reported once (Tarjan's algorithm). */
function importCircles(): string[] {
  const importsOf = new Map(sources.map(({ imports, path }) => [path, imports.map(({ target }) => target)]))
  const order = new Map<string, number>()
  const lowest = new Map<string, number>()
  const open: string[] = []
  const circles: string[] = []
  const visit = (path: string): void => {
    order.set(path, order.size)
    lowest.set(path, order.get(path)!)
    open.push(path)
    for (const target of importsOf.get(path) ?? []) {
      if (!paths.has(target)) continue
      if (!order.has(target)) visit(target)
      if (open.includes(target)) lowest.set(path, Math.min(lowest.get(path)!, lowest.get(target)!))
    }
    if (lowest.get(path) !== order.get(path)) return
    const circle = open.splice(open.indexOf(path))
    if (circle.length > 1) circles.push(circle.join(' '))
  }
  for (const path of paths) if (!order.has(path)) visit(path)
  return circles
}

test('there are no import cycles, including type imports', () => {
  expectNone(importCircles())
})

test('every relative import names an existing file with its extension', () => {
  const violations: string[] = []
  for (const { path, imports } of sources) {
    for (const { specifier, target } of imports) {
      if (specifier.startsWith('.') && !paths.has(target)) violations.push(`${path} imports ${target}`)
    }
  }
  expectNone(violations)
})

test('resp and gossip are imported only through their index.ts', () => {
  const violations: string[] = []
  for (const { path, imports } of sources) {
    for (const { target } of imports) {
      const folder = FOLDERS_WITH_AN_INDEX.find((place) => isIn(target, place) && !isIn(path, place))
      if (folder !== undefined && target !== `${folder}index.ts`) violations.push(`${path} imports ${target}`)
    }
  }
  expectNone(violations)
})

test('every package imported is a dependency that may be bundled', () => {
  const declared = Object.keys(JSON.parse(readText('package.json')).devDependencies).filter((name) =>
    BUNDLED_PACKAGES.includes(name),
  )
  const violations: string[] = []
  for (const { path, imports } of sources) {
    for (const { specifier } of imports) {
      const isPackage = !specifier.startsWith('.') && !specifier.startsWith('node:')
      if (isPackage && !declared.some((name) => specifier === name || specifier.startsWith(`${name}/`))) {
        violations.push(`${path} imports ${specifier}`)
      }
    }
  }
  expectNone(violations)
})

test('only adapters use Node.js, clocks, timers, random numbers and promises', () => {
  const violations: string[] = []
  for (const { path, imports, code } of sources) {
    if (ADAPTERS[path] !== undefined) continue
    for (const { specifier } of imports) {
      const isOutside = specifier.startsWith('node:') && !HARMLESS_MODULES.includes(specifier)
      if (isOutside) violations.push(`${path} imports ${specifier}`)
    }
    const lines = code.split('\n')
    for (const [name, pattern] of ADAPTER_WORDS) {
      const line = lines.findIndex((text) => pattern.test(text))
      if (line !== -1) violations.push(`${path}:${line + 1} says ${name}`)
    }
  }
  expectNone(violations)
})

test('every adapter exists', () => {
  expectNone(Object.keys(ADAPTERS).filter((path) => !paths.has(path)))
})

test('every file is imported by another', () => {
  const imported = new Set(
    sources.flatMap(({ path, imports }) =>
      imports.map(({ target }) => target).filter((target) => target !== path),
    ),
  )
  expectNone(
    [...paths].filter((path) => !imported.has(path) && !ENTRANCES.includes(path) && !path.endsWith('.d.ts')),
  )
})
