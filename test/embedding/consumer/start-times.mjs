// For the bench: prints how many milliseconds the import and the starts take in a fresh process.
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
