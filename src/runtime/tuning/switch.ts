/**
 * The switch for everything in this directory: optimizations that depend on internals of Node.js, V8 or glibc.
 *
 * It is an environment variable rather than a directive because it applies to the whole process, which may host several nodes.
 * docs/internals/runtime-tuning.md has the measurement that justifies each optimization.
 */
import { RUNTIME } from '../engine.ts'

export const TUNING_VARIABLE = 'HYPERCACHE_TUNING'

export const IS_TUNING_ENABLED =
  RUNTIME === 'Node.js' &&
  !['no', 'off', 'false', '0'].includes(process.env[TUNING_VARIABLE]?.toLowerCase() ?? '')
