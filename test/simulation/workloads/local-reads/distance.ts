/*
 * Places a simulated node at a distance from other hosts, by default the data nodes.
 */
import type { DataMesh } from '../../harness/data-mesh.ts'

export function setRoundTrip(
  { addresses, world }: DataMesh,
  address: string,
  roundTripMs: number,
  others = addresses,
): void {
  const profile = { latencyMsMin: 0.49 * roundTripMs, latencyMsMax: 0.51 * roundTripMs, lossRate: 0 }
  for (const other of others) {
    world.setLink(address, other, profile)
    world.setLink(other, address, profile)
  }
}
