/*
 * Places a simulated node at a distance from the data nodes.
 */
import type { DataMesh } from '../data-mesh.ts'

export function setRoundTrip({ addresses, world }: DataMesh, address: string, roundTripMs: number): void {
  const profile = { latencyMsMin: 0.49 * roundTripMs, latencyMsMax: 0.51 * roundTripMs, lossRate: 0 }
  for (const other of addresses) {
    world.setLink(address, other, profile)
    world.setLink(other, address, profile)
  }
}
