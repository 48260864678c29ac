/**
 * Types [Adapter]: writes the type declarations of the package to dist/types. The compiler declares every file of the program;
 * only those are kept that the declarations of the two index.ts lead to.
 */
import { execSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

const ALL = 'dist/declarations'
const KEPT = 'dist/types'
const RELATIVE_IMPORT = /((?:from |import\(|import )['"])(\.[^'"]*)\.ts(?=['"])/g
const REFERENCES = '/// <reference types="node" />\n/// <reference lib="esnext.disposable" />\n'

for (const folder of [ALL, KEPT]) rmSync(folder, { recursive: true, force: true })
execSync(`tsc -p tsconfig.build.json --outDir ${ALL}`, { stdio: 'inherit' })
const reached = new Set([join('src', 'index'), join('gossip', 'index')])
for (const name of reached) {
  const text = readFileSync(`${ALL}/${name}.d.ts`, 'utf8')
  for (const [, , path] of text.matchAll(RELATIVE_IMPORT)) reached.add(join(dirname(name), path))
  mkdirSync(dirname(`${KEPT}/${name}`), { recursive: true })
  writeFileSync(`${KEPT}/${name}.d.ts`, REFERENCES + text.replace(RELATIVE_IMPORT, '$1$2.js'))
}
// Declarations of CommonJS serve both `require` and `import`.
writeFileSync(`${KEPT}/package.json`, '{ "type": "commonjs" }\n')
rmSync(ALL, { recursive: true })
