/*
 * The packed package under Bun and Deno, which are looked up in PATH.
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { pack } from '../../support/packed.ts'
import { consumerProject } from '../embedding/consumer-project.ts'

export interface Installation {
  /** The command that runs `hypercache`. */
  readonly cli: readonly string[]
  /** The command that runs consumer/portable.mjs. */
  readonly application: readonly string[]
}

export const OTHER_RUNTIMES = [
  { name: 'Bun', command: ['bun'] },
  { name: 'Deno', command: ['deno', 'run', '-A'] },
].map(({ command, name }) => ({
  name,
  skip: spawnSync(command[0]!, ['--version']).status !== 0 && `${command[0]} not found`,
  install: () => install(command),
}))

let project: ReturnType<typeof consumerProject> | undefined

function install(command: readonly string[]): Installation {
  if (project === undefined) {
    const packed = pack()
    process.once('exit', packed.remove)
    project = consumerProject(packed)
  }
  return {
    cli: [...command, project.installed('dist/src/main.js')],
    application: [...command, join(project.directory, 'portable.mjs')],
  }
}
