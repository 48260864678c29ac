/*
 * Inspects processes through Linux's /proc.
 */
import { readFileSync } from 'node:fs'

const TICKS_PER_SECOND = 100

/** Returns the user and system time of a process, and that of the children that it has waited for. */
export function cpuSecondsOf(pid: number): { own: number; children: number } {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const [utime, stime, cutime, cstime] = fields.slice(11).map((ticks) => Number(ticks) / TICKS_PER_SECOND)
  return { own: utime! + stime!, children: cutime! + cstime! }
}

/** Returns none if the process has exited, or on a system without /proc. */
export function childrenOf(pid: number): number[] {
  try {
    return (readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').match(/\d+/g) ?? []).map(Number)
  } catch {
    return []
  }
}

/** Signals a process and its descendants. */
export function killTree(pid: number, signal: NodeJS.Signals): void {
  const children = childrenOf(pid)
  try {
    process.kill(pid, signal)
  } catch {
    // It has already exited.
  }
  for (const child of children) killTree(child, signal)
}
