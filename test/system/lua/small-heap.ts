/*
 * Runs one group of scripts and prints each reply. memory.test.ts launches it with a small heap, so V8 aborts if the
 * engine allocates memory without accounting for it.
 */
import { writeSync } from 'node:fs'
import { HUGE_SOURCES, MEMORY_BOMBS } from '../../unit/redis/lua/hostile-scripts.ts'
import { MB, textOf } from '../../unit/redis/lua/standalone-engine.ts'

function report(name: string, script: string, memoryBytesMax = 4 * MB): void {
  // Print the name first, so it is the last output if the process aborts.
  writeSync(1, `${name}\t`)
  writeSync(
    1,
    `${textOf(script, { limits: { memoryBytesMax, keptBytes: 0, replyBytesMax: MB } }).slice(0, 200)}\n`,
  )
}

const GROUPS: Record<string, () => void> = {
  bombs() {
    for (const script of MEMORY_BOMBS) report(script, script)
  },
  'high limit'() {
    for (const key of ['i', "'k' .. i"])
      report(key, `local t = {} for i = 1, 1e9 do t[${key}] = {} end`, 4096 * MB)
  },
  sources() {
    for (const [name, make] of Object.entries(HUGE_SOURCES)) report(name, make())
  },
  'dropped scripts'() {
    const texts = `'${'x'.repeat(250)}',`.repeat(400)
    for (let i = 0; i < 1500; i++) report('script', `return ${i} and #{${texts} ${i}}`)
  },
}

GROUPS[process.argv[2]!]!()
