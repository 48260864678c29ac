/**
 * Refused scripts [Machine]: the scripts and functions that have written and did not end. Every node refuses them for a while, so
 * that a client that tries again does not stall one primary after the other.
 */
import type { Script } from './script.ts'
import { shaOf } from './script-cache.ts'

export const REFUSED_MS = 5 * 60_000
export const REFUSED_COUNT_MAX = 256

const functionIds = new WeakMap<Script, string>()

/** The id of a function changes with the text of its library, so a corrected library runs at once. */
export function idOf(script: Script): string {
  if (script.kind === 'SCRIPT') return script.name
  if (!functionIds.has(script)) functionIds.set(script, shaOf(`${script.name} ${script.body}`))
  return functionIds.get(script)!
}

export class RefusedScripts {
  droppedCount = 0
  /** By id, the oldest first. */
  readonly #untilMs = new Map<string, number>()
  readonly #monotonicMs: () => number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  add(id: string, forMs: number): void {
    const untilMs = Math.max(this.#untilMs.get(id) ?? 0, this.#monotonicMs() + Math.min(forMs, REFUSED_MS))
    this.#untilMs.delete(id)
    this.#untilMs.set(id, untilMs)
    if (this.#untilMs.size <= REFUSED_COUNT_MAX) return
    this.droppedCount++
    this.#untilMs.delete(this.#untilMs.keys().next().value!)
  }

  dropOld(): void {
    for (const [id, untilMs] of this.#untilMs) if (untilMs <= this.#monotonicMs()) this.#untilMs.delete(id)
  }

  /** The ids, each with the milliseconds for which it is still refused. */
  list(): [id: string, leftMs: number][] {
    const nowMs = this.#monotonicMs()
    return [...this.#untilMs].map(([id, untilMs]) => [id, Math.max(0, Math.ceil(untilMs - nowMs))])
  }

  /** The error reply, or undefined if the script may run. */
  refusalOf(script: Script): string | undefined {
    if (this.#untilMs.size === 0) return undefined
    const leftMs = (this.#untilMs.get(idOf(script)) ?? 0) - this.#monotonicMs()
    if (leftMs <= 0) return undefined
    return `ERR Script refused: an earlier run wrote data and did not finish. Nothing was run. Fix the script, or try again in ${Math.ceil(leftMs / 1000)} seconds.`
  }
}
