/*
 * The README and the pages for users and operators work as they are written: every command and program in them is run, on
 * machines with addresses of their own. Skipped, and it says so, where network namespaces cannot be made. With
 * HYPERCACHE_PAGES=trouble/slow,nodes only pages with such a name are run.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'node:test'
import type { Place } from '../support/mesh-processes.ts'
import { hasRealRedis } from '../support/real-redis.ts'
import { filesBelow } from '../tidy/source.ts'
import { namespacesFor } from './namespaces.ts'
import { blocksOf, copyOfTree, PageRunner, REASONS, ROOT, removeTree } from './page-runner.ts'

const MACHINES = 3
const PAGES = ['README.md', ...filesBelow('docs/use', '.md'), ...filesBelow('docs/run', '.md')]
const NOT_RUN_MAX = 6
const WANTED = (process.env.HYPERCACHE_PAGES ?? '').split(',')

const readPage = (file: string): string => readFileSync(join(ROOT, file), 'utf8')
/** Pages without a node of their own ask the three nodes that `npm start` runs. */
const START = /^(?:\$ )?(?:npm start|.*main\.js (?:start|mesh))\b/m
/** After a fault another node may be the primary, or still be on its way back. So the next page gets a new mesh. */
const FAULT = /^\$ .* mesh chaos /m

test('few blocks are not run, and each says why', () => {
  const skipped = PAGES.flatMap((file) => blocksOf(readPage(file))).filter(
    ({ notes }) => notes[0] === 'not-run',
  )
  for (const { notes, text } of skipped) assert.ok(Object.hasOwn(REASONS, notes[1] ?? ''), text)
  const commands = skipped.filter(({ language }) => language === 'sh' || language === 'ts')
  assert.ok(commands.length <= NOT_RUN_MAX, `${commands.length} blocks of commands are not run`)
})

test('all that the README and the pages show works as written', { timeout: 1_200_000 }, async (context) => {
  if (!hasRealRedis()) return context.skip('SKIPPED: redis-cli is not installed')
  const network = namespacesFor(context, MACHINES + 2)
  if (network === undefined) return
  const places: Place[] = Array.from({ length: MACHINES + 2 }, (_, index) => network.place(index))
  const directory = copyOfTree()
  const shared = new PageRunner(directory, places[MACHINES]!, [])
  try {
    const pages = PAGES.filter((file) => WANTED.some((name) => file.includes(name)))
    let hasShared = false
    for (const file of pages) {
      const isAlone = START.test(readPage(file))
      await context.test(file, async () => {
        if (!isAlone && !hasShared) await shared.start()
        hasShared ||= !isAlone
        const runner = isAlone
          ? new PageRunner(directory, places[MACHINES + 1]!, places.slice(0, MACHINES))
          : shared
        try {
          await runner.run(file)
        } finally {
          if (isAlone || FAULT.test(readPage(file))) {
            hasShared &&= isAlone
            await runner.end()
          }
        }
      })
    }
  } finally {
    await shared.end()
    removeTree(directory)
    network.remove()
  }
})
