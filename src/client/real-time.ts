/**
 * Real time [Adapter]: the timers and the clock of the client. The tests of an application replace the global ones by fakes, with
 * which no call would be repeated or time out.
 */
export { performance } from 'node:perf_hooks'
export { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
