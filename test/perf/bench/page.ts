/**
 * Updates the generated sections of docs/benchmarks.md.
 */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT, readText } from '../../support/repository.ts'

const PAGE = 'docs/benchmarks.md'

/** Replaces the text between `<!-- marker -->` and `<!-- /marker -->`. */
export function writeSection(marker: string, markdown: string): void {
  const section = new RegExp(`(?<=<!-- ${marker} -->\\n).*?(?=\\n<!-- /${marker} -->)`, 's')
  const page = readText(PAGE)
  if (!section.test(page)) throw new Error(`${PAGE} lacks the markers of ${marker}`)
  writeFileSync(
    path.join(ROOT, PAGE),
    page.replace(section, () => markdown),
  )
}
