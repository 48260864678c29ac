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
export function formed(seed: number, size: number, options: Partial<MeshOptions> = {}): SimulatedMesh {
  const mesh = new SimulatedMesh({ seed, size, ...options })
  if (!mesh.formWhole()) assert.fail(`${size} members do not form a mesh: ${peerStatuses(mesh)}`)
  return mesh
}

/** Creates a mesh that starts with all members and two seeds, and runs it for five seconds. */
export function grown(seed: number, size: number, options: Partial<MeshOptions> = {}): SimulatedMesh {
  const seedsOf = () => [addressOf(0), addressOf(1)]
  const mesh = new SimulatedMesh({ seed, size, isGrown: true, seedsOf, ...options })
  mesh.world.runFor(5000)
  return mesh
}

/** Waits until all `size` running members agree. */
export function awaitWhole(mesh: SimulatedMesh, size: number, limitMs = 60_000): void {
  const isSo = (): boolean => mesh.awake.length === size && mesh.isWhole
  if (!mesh.world.runUntil(isSo, limitMs, STEP_MS)) {
    assert.fail(`no whole mesh of ${size} within ${limitMs} ms: ${peerStatuses(mesh)}`)
  }
}

export function awaitThat(mesh: SimulatedMesh, what: string, isSo: () => boolean, limitMs = 60_000): void {
  if (!mesh.world.runUntil(isSo, limitMs, STEP_MS)) {
    assert.fail(`not within ${limitMs} ms: ${what}; ${peerStatuses(mesh)}`)
  }
}

export function count(mesh: SimulatedMesh, ...types: GossipEvent['type'][]): number {
  return mesh.heard.filter(({ event }) => types.includes(event.type)).length
}

export function others(size: number, but: number): number[] {
  return Array.from({ length: size }, (_, index) => index).filter((index) => index !== but)
}

export function birthsOf(mesh: SimulatedMesh, side: readonly number[]): number[] {
  return side.map((index) => mesh.at(index).self.birth)
}

export function isWholeSide(mesh: SimulatedMesh, side: readonly number[]): boolean {
  return mesh.isWholeAmong(side.map((index) => mesh.at(index)))
}

/** Summarizes the view of up to 12 members: which members are up, and how many are unreachable. */
function peerStatuses(mesh: SimulatedMesh): string {
  const words: string[] = []
  for (const [, one] of mesh.members) {
    const { members, unreachableCount, isConverged } = one.snapshot()
    const up = members.filter(({ status }) => status === 'up').map(({ id }) => id.slice(-2))
    const rest = members.filter(({ status }) => status !== 'up').map(({ id, status }) => `${id}:${status}`)
    const state = one.isRunning ? (isConverged ? 'agrees' : 'does not agree') : 'is silent'
    words.push(
      `${one.self.id} ${state} on [${up.join(' ')}] ${rest.join(' ')} ${unreachableCount} out of reach`,
    )
    if (words.length === 12) break
  }
  return words.join('; ')
}

export { addressOf, idOf, SimulatedMesh }
