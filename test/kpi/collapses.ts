/**
 * Checks whether heavy but ordinary use of a healthy mesh causes errors or delays that redis-server does not have.
 *
 * Each scenario runs on a new mesh and on a new redis-server with two replicas, alongside lightweight clients
 * (bystanders.ts). Errors and maximum latencies are compared. `SCENES=rename,unlink` runs only the named scenarios.
 */
import { countError, type Errors, textOf } from '../bench/errors.ts'
import { type Side, startRedis, startSpreadMesh } from '../bench/sides.ts'
import { Bystanders } from './bystanders.ts'
import { SCENES, type Scene, type Stage } from './collapse-scenes.ts'
import { MEMORY_SCENES } from './memory-scenes.ts'
import { RACES, race } from './races.ts'
import type { Finding, Row, Task } from './row.ts'

/** Maximum bystander latency, as a multiple of that with redis-server. */
const WAIT_RATIO_MAX = 2
/** Lower latencies are rounded up to this value before comparing. */
const WAIT_MS = 50
const SHARE_QUICK = 0.1

interface Outcome {
  readonly errors: Errors
  readonly longestMs: number
  readonly tookMs: ReadonlyMap<string, number>
  readonly notes: readonly string[]
}

async function play(scene: Scene, side: Side, share: number): Promise<Outcome> {
  const errors: Errors = new Map()
  const tookMs = new Map<string, number>()
  const notes: string[] = []
  const ports = [0, 1, 2].map((i) => side.ports[i % side.ports.length]!) as [number, number, number]
  const stage: Stage = {
    ports,
    share,
    fail: (text) => countError(errors, text),
    note: (text) => void notes.push(text),
    residentBytes: () => side.residentBytes,
    took: (what, ms) => void tookMs.set(what, Math.max(ms, tookMs.get(what) ?? 0)),
  }
  await scene.prepare?.(stage)
  const bystanders = new Bystanders(ports, errors)
  await scene.play(stage)
  const waitsMs = await bystanders.end()
  return { errors, longestMs: waitsMs.at(-1) ?? 0, tookMs, notes }
}

async function playOn(
  start: (flags?: readonly string[]) => Promise<Side>,
  scene: Scene,
  share: number,
): Promise<Outcome> {
  const side = await start(scene.flags)
  try {
    return await play(scene, side, share)
  } finally {
    await side.kill()
  }
}

async function measure({ isQuick, say }: Task): Promise<Finding> {
  const wanted = (process.env.SCENES ?? '').split(',').filter((name) => name !== '')
  const isWanted = ({ name }: { name: string }): boolean => wanted.length === 0 || wanted.includes(name)
  const scenes = [...SCENES, ...MEMORY_SCENES].filter(isWanted)
  const races = RACES.filter(isWanted)
  const share = isQuick ? SHARE_QUICK : 1
  let [failed, worst, slow] = [0, 0, 0]
  for (const scene of scenes) {
    const ours = await playOn(startSpreadMesh, scene, share)
    const theirs = await playOn(startRedis, scene, share)
    const ratio = Math.max(ours.longestMs, WAIT_MS) / Math.max(theirs.longestMs, WAIT_MS)
    worst = Math.max(worst, ratio)
    // An error does not count if redis-server gives the same error.
    for (const [text, count] of ours.errors) if (!theirs.errors.has(text)) failed += count
    say(`${scene.name}: ours ${lineOf(ours)}; redis-server ${lineOf(theirs)}`)
  }
  for (const one of races) {
    const { oursMs, theirsMs } = await race(one, share)
    if (oursMs > (one.slowerMax ?? Number.POSITIVE_INFINITY) * theirsMs) slow++
    say(`${one.name}: ours ${Math.round(oursMs)} ms; redis-server ${Math.round(theirsMs)} ms`)
  }
  return {
    values: {
      errors: failed,
      'longest wait of others against redis-server': worst,
      'slower than allowed': slow,
      scenes: scenes.length + races.length,
    },
    holds: failed === 0 && worst <= WAIT_RATIO_MAX && slow === 0,
  }
}

function lineOf({ errors, longestMs, notes, tookMs }: Outcome): string {
  const took = [...tookMs].map(([what, ms]) => `${what} ${Math.round(ms)} ms`)
  return [`others wait ${Math.round(longestMs)} ms`, ...took, ...notes, textOf(errors, errors.size)].join(
    ', ',
  )
}

export const rows: readonly Row[] = [
  {
    name: 'collapses',
    question:
      'Large values, long commands, full memory on a healthy mesh: errors that redis-server does not give, and waits of others',
    target: '0; <= 2x',
    placements: ['spread'],
    measure,
  },
]
