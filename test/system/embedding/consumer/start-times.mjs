// Benchmark helper: prints the package import time and node startup times in a new process, in milliseconds.
async function timed(start) {
  const startMs = performance.now()
  const started = await start()
  const tookMs = performance.now() - startMs
  await started.close?.()
  return tookMs
}

const times = { importMs: await timed(() => import('hypercache-mesh')), nodesMs: [] }
const { startNode } = await import('hypercache-mesh')
for (let i = 0; i < 12; i++) times.nodesMs.push(await timed(startNode))
console.log(JSON.stringify(times))
