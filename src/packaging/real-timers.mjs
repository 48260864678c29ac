/**
 * Injected into the server bundle in place of the globals of the same names. Test frameworks replace those globals with fake timers,
 * which would freeze an embedded node.
 */
import perfHooks from 'node:perf_hooks'
import timers from 'node:timers'

export const { clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers
export const { performance } = perfHooks
