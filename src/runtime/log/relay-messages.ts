/** Log messages about links that other nodes relay because the direct path is broken. */
import { formatDuration, formatList } from './operator-log.ts'

export function relayed(name: string, via: readonly string[]): string {
  return `the direct link to ${name} is broken, so traffic goes through ${formatList(via)}: check the network between the two nodes`
}

export function directAgain(name: string, ms: number): string {
  return `the direct link to ${name} works again after ${formatDuration(ms)}`
}
