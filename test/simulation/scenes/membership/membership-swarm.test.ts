/*
 * Injects random faults into random meshes, with new seeds on each run: crashes, restarts, pauses, partitions, packet
 * loss and clock skew. At most one side survives each partition, and the mesh is complete after the faults. SEED=...
 * replays a failed run.
 */
import assert from 'node:assert/strict'
import type { Membership } from '../../../../gossip/index.ts'
import { randomSeeds, seeded } from '../../../support/seeded.ts'
import { addressOf, awaitConverged, idOf, SimulatedMesh } from '../../fixtures/membership-helpers.ts'

const FAULTS = 12
const SEEDS_FIXED = [1, 2, 3, 4]
/** SWARM=500 runs more seeds. */
const SEEDS_FRESH = Number(process.env.SWARM ?? 6)

class Swarm {
  readonly mesh: SimulatedMesh
  readonly size: number
  readonly log: string[] = []

  constructor(seed: number, size: number) {
    this.size = size
    this.mesh = new SimulatedMesh({
      seed,
      size,
      seedsOf: () => [addressOf(0), addressOf(1), addressOf(2)],
      skewOf: (index) => ({ offsetMs: ((index * 7919) % 600_000) - 300_000, driftPpm: index * 20 }),
    })
  }

  trouble(): void {
    const { rng } = this.mesh.world
    const index = rng.below(this.size)
    const address = addressOf(index)
    const kind = ['crash', 'restart', 'pause', 'split', 'cut', 'loss', 'heal', 'clock'][rng.below(8)]!
    this.log.push(`${this.mesh.world.nowMs} ${kind} ${index}`)
    if (kind === 'crash') this.mesh.crash(index)
    else if (kind === 'restart') this.mesh.start(index)
    else if (kind === 'pause') this.pause(index)
    else if (kind === 'split') this.split()
    else if (kind === 'cut') this.mesh.world.cut(address, addressOf(rng.below(this.size)))
    else if (kind === 'loss') this.mesh.world.setLinks({ lossRate: rng.below(4) / 10 })
    else if (kind === 'clock') this.mesh.world.stepWallClock(address, rng.between(-600_000, 600_000))
    else this.mesh.world.heal()
  }

  private pause(index: number): void {
    const { world } = this.mesh
    if (world.isPaused(addressOf(index))) this.mesh.resume(index)
    else if (world.isUp(addressOf(index))) this.mesh.pause(index)
  }

  private split(): void {
    const { rng } = this.mesh.world
    const sides: number[][] = [[], []]
    for (let index = 0; index < this.size; index++) sides[rng.below(2)]!.push(index)
    this.mesh.partition(...sides)
  }

  /** Ends all network faults, and resumes all members. */
  end(): void {
    const { world } = this.mesh
    world.heal()
    world.setLinks({ lossRate: 0 })
    for (let index = 0; index < this.size; index++) {
      if (world.isPaused(addressOf(index))) this.mesh.resume(index)
      if (!world.isUp(addressOf(index))) this.mesh.start(index)
    }
  }

  /** Two members that both continue although each considers the other dead. */
  rivals(): string | undefined {
    const members = this.mesh.running.filter((one) => one.generation.agreement.status === 'up')
    for (const a of members) {
      for (const b of members) {
        if (a.self.id < b.self.id && hasBuried(a, b) && hasBuried(b, a))
          return `${a.self.id} and ${b.self.id}`
      }
    }
    return undefined
  }
}

function hasBuried(a: Membership, b: Membership): boolean {
  return (a.generation.agreement.state.removals.get(b.self.id)?.generation ?? -1) >= b.self.generation
}

function run(seed: number): void {
  const size = 3 + (seed % 7)
  const swarm = new Swarm(seed, size)
  const { mesh } = swarm
  mesh.isRecording = false
  mesh.world.runFor(15_000)
  for (let count = 0; count < FAULTS; count++) {
    swarm.trouble()
    for (let second = mesh.world.rng.below(25); second >= 0; second--) {
      mesh.world.runFor(1000)
      assert.equal(swarm.rivals(), undefined, swarm.log.join(', '))
    }
  }
  swarm.end()
  try {
    awaitConverged(mesh, size, 240_000)
  } catch (error) {
    throw new Error(`${(error as Error).message} after ${swarm.log.join(', ')}`)
  }
  for (let index = 0; index < size; index++) assert.equal(mesh.at(index).self.id, idOf(index))
}

seeded('members converge to one mesh after all faults', SEEDS_FIXED, run)
seeded('members converge to one mesh with new random seeds', randomSeeds(SEEDS_FRESH), run)
