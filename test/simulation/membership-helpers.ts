/*
 * Shared setup and wait helpers for simulated membership tests.
 *
 * If a mesh fails to converge, the error includes each member's view, because the seed alone explains little.
 */
import assert from 'node:assert/strict'
import type { GossipEvent } from '../../gossip/index.ts'
import { addressOf, idOf, type MeshOptions, SimulatedMesh } from '../support/simulated-mesh.ts'

const STEP_MS = 250

/** Creates a mesh by joining `size` members one at a time. */
export function formMesh(seed: number, size: number, options: Partial<MeshOptions> = {}): SimulatedMesh {
  const mesh = new SimulatedMesh({ seed, size, ...options })
  if (!mesh.form()) assert.fail(`${size} members do not form a mesh: ${peerStatuses(mesh)}`)
  return mesh
}

/** Creates a mesh that starts with all members and two seeds, and runs it for five seconds. */
export function preformedMesh(seed: number, size: number, options: Partial<MeshOptions> = {}): SimulatedMesh {
  const seedsOf = () => [addressOf(0), addressOf(1)]
  const mesh = new SimulatedMesh({ seed, size, isPreformed: true, seedsOf, ...options })
  mesh.world.runFor(5000)
  return mesh
}

/** Waits until all `size` running members agree. */
export function awaitConverged(mesh: SimulatedMesh, size: number, limitMs = 60_000): void {
  const condition = (): boolean => mesh.running.length === size && mesh.isConverged
  if (!mesh.world.runUntil(condition, limitMs, STEP_MS)) {
    assert.fail(`no whole mesh of ${size} within ${limitMs} ms: ${peerStatuses(mesh)}`)
  }
}

export function awaitCondition(
  mesh: SimulatedMesh,
  what: string,
  condition: () => boolean,
  limitMs = 60_000,
): void {
  if (!mesh.world.runUntil(condition, limitMs, STEP_MS)) {
    assert.fail(`not within ${limitMs} ms: ${what}; ${peerStatuses(mesh)}`)
  }
}

export function count(mesh: SimulatedMesh, ...types: GossipEvent['type'][]): number {
  return mesh.events.filter(({ event }) => types.includes(event.type)).length
}

export function others(size: number, except: number): number[] {
  return Array.from({ length: size }, (_, index) => index).filter((index) => index !== except)
}

export function generationsOf(mesh: SimulatedMesh, side: readonly number[]): number[] {
  return side.map((index) => mesh.at(index).self.generation)
}

export function isSideConverged(mesh: SimulatedMesh, side: readonly number[]): boolean {
  return mesh.isConvergedAmong(side.map((index) => mesh.at(index)))
}

/** Summarizes the view of up to 12 members: which members are up, and how many are unreachable. */
function peerStatuses(mesh: SimulatedMesh): string {
  const summaries: string[] = []
  for (const [, member] of mesh.members) {
    const { members, unreachableCount, isConverged } = member.snapshot()
    const up = members.filter(({ status }) => status === 'up').map(({ id }) => id.slice(-2))
    const rest = members.filter(({ status }) => status !== 'up').map(({ id, status }) => `${id}:${status}`)
    const state = member.isRunning ? (isConverged ? 'agrees' : 'does not agree') : 'is silent'
    summaries.push(
      `${member.self.id} ${state} on [${up.join(' ')}] ${rest.join(' ')} ${unreachableCount} out of reach`,
    )
    if (summaries.length === 12) break
  }
  return summaries.join('; ')
}

export { addressOf, idOf, SimulatedMesh }
