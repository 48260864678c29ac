/*
 * Fault injection module preloaded into node processes. After SIGUSR2, the clock is 5 s ahead, incoming datagrams are
 * dropped, and the node reports a different version to its peers.
 */
import { Socket } from 'node:dgram'

process.on('SIGUSR2', () => {
  const [{ now }, { stringify }, { emit }] = [Date, JSON, Socket.prototype]
  Date.now = () => now() + 5000
  JSON.stringify = (value, ...rest) =>
    stringify(value?.probedBy ? { ...value, version: '9.9.9' } : value, ...rest)
  Socket.prototype.emit = function (event, ...rest) {
    return event !== 'message' && emit.call(this, event, ...rest)
  }
})
