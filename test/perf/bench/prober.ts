/**
 * A separate process that sends a PING every millisecond and measures latency. Usage: prober PORT
 *
 * It does not wait for replies, so a stalled server does not lower the request rate. It also reports the maximum lag of
 * its own timer as a measure of machine noise. When stdin closes, it prints one line of JSON and exits.
 */
import net from 'node:net'

const PONG_BYTES = '+PONG\r\n'.length
const INTERVAL_MS = 1

const latencies: number[] = []
const sentAt: number[] = []
let repliedBytes = 0
let ownLatenessMs = 0
let lastTick = performance.now()

const socket = net.connect({ port: Number(process.argv[2]), host: '127.0.0.1' })
socket.setNoDelay(true)
socket.on('data', (chunk: Buffer) => {
  const now = performance.now()
  repliedBytes += chunk.length
  while (latencies.length < Math.floor(repliedBytes / PONG_BYTES))
    latencies.push(now - sentAt[latencies.length]!)
})
socket.once('connect', () => {
  lastTick = performance.now()
  setInterval(() => {
    const now = performance.now()
    ownLatenessMs = Math.max(ownLatenessMs, now - lastTick - INTERVAL_MS)
    lastTick = now
    sentAt.push(now)
    socket.write('PING\r\n')
  }, INTERVAL_MS)
})

process.stdin.on('end', () => {
  const now = performance.now()
  for (let index = latencies.length; index < sentAt.length; index++) latencies.push(now - sentAt[index]!)
  latencies.sort((a, b) => a - b)
  const at = (fraction: number): number =>
    latencies[Math.min(latencies.length - 1, Math.floor(latencies.length * fraction))] ?? 0
  process.stdout.write(
    `${JSON.stringify({ pings: latencies.length, p99Ms: at(0.99), p999Ms: at(0.999), longestMs: at(1), ownLatenessMs })}\n`,
    () => process.exit(0),
  )
})
process.stdin.resume()
