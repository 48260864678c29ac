/**
 * Injected into the server bundle in place of the globals of the same names. Test frameworks replace those globals with fake timers,
 * which would freeze an embedded node.
 */
export const { clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } =
  process.getBuiltinModule('node:timers')
export const { performance } = process.getBuiltinModule('node:perf_hooks')
