/*
 * Environment variables for processes that must not inherit the settings of the test run.
 */
import { IS_TUNING_ENABLED, TUNING_VARIABLE } from '../../src/runtime/tuning/switch.ts'

/** If the tests run with tuning off, so must every node that they spawn. */
export const TUNING_ENVIRONMENT: Readonly<Record<string, string>> = IS_TUNING_ENABLED
  ? {}
  : { [TUNING_VARIABLE]: 'no' }

/** The environment of this process without directives and without the settings of npm and the test runner. */
export function cleanEnvironment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(?:npm_|NODE_TEST_|HYPERCACHE_)/i.test(name),
  )
  return { ...Object.fromEntries(inherited), ...TUNING_ENVIRONMENT }
}
