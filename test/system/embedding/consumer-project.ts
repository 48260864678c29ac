/*
 * Creates a user project with the package installed and the files from consumer/ copied in. Used by tests and
 * benchmarks.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import type { Packed } from '../../support/packed.ts'

export const VITEST = ['node_modules/vitest/vitest.mjs', 'run', '--no-color', '--testTimeout=60000']

export function consumerProject(packed: Packed) {
  const directory = packed.install(['ioredis', 'vitest', 'typescript', '@types/node'])
  cpSync(new URL('consumer', import.meta.url), directory, { recursive: true })
  /** Runs a program to completion, asserts exit code 0, and returns its stdout and stderr. */
  const run = (args: readonly string[], program = process.execPath): string => {
    const { status, stderr, stdout } = spawnSync(program, args, {
      cwd: directory,
      env: packed.env,
      encoding: 'utf8',
      timeout: 400_000,
    })
    assert.equal(status, 0, stdout + stderr)
    return (stdout + stderr).trim()
  }
  const installed = (path: string): string => join(directory, 'node_modules/hypercache-mesh', path)
  return { directory, installed, run }
}
