/**
 * Orders members by age, oldest first.
 *
 * The leader assigns each member an up number when it promotes it to `up`, so all nodes agree on age without using
 * clocks. Ties are broken by address: host first, then port number.
 */
import { compareAddresses } from '../member.ts'

interface Aged {
  readonly upNumber: number
  readonly address: string
}

/** Negative if `a` is older. A member that was never up is younger than every member that was. */
export function compareAges(a: Aged, b: Aged): number {
  if (a.upNumber !== b.upNumber) {
    if (a.upNumber === 0) return 1
    if (b.upNumber === 0) return -1
    return a.upNumber - b.upNumber
  }
  return compareAddresses(a.address, b.address)
}
