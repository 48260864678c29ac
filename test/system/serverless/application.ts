/* Shared by the tests that build applications from the packed package. */
import { spawnSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { ROOT } from '../../support/repository.ts'

export const EMBEDDED_APP = `${ROOT}test/system/serverless/embedded-app.mjs`
export const EMBEDDED_APP_OUTPUT = 'script, long script, /, /page/main.js, /metrics'

/** Returns the real path of a program in PATH. */
export function findProgram(name: string): string | undefined {
  const path = spawnSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).stdout?.trim()
  return path ? realpathSync(path) : undefined
}
