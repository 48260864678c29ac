/**
 * Re-exports the real timers and clock. Application tests often replace the globals with fakes, which would stop the
 * client's retries and timeouts.
 */
export { performance } from 'node:perf_hooks'
export { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
