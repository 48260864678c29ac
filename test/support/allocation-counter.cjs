// Preloaded into a node with --require. On SIGUSR2, prints the bytes allocated on the V8 heap since the previous
// signal.
const { GCProfiler, getHeapStatistics } = require('node:v8')

let profiler
let usedBytes = 0

process.on('SIGUSR2', () => {
  let bytes = getHeapStatistics().used_heap_size - usedBytes
  for (const { afterGC, beforeGC } of profiler?.stop().statistics ?? [])
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  process.stdout.write(`allocated ${bytes} bytes\n`)
  profiler = new GCProfiler()
  profiler.start()
  usedBytes = getHeapStatistics().used_heap_size
})
