/**
 * A temporary blocklist of scripts and functions that wrote and then failed to terminate. Every node refuses them, so
 * that a retrying client cannot stall one primary after another.
 */
import { setBounded } from '../scheduling/bounded-map.ts'
import type { Script } from './script.ts'
import { shaOf } from './script-cache.ts'

export const REFUSED_MS = 5 * 60_000
export const REFUSED_COUNT_MAX = 256

const functionIds = new WeakMap<Script, string>()

/** A function's id depends on its library's source, so a corrected library can run immediately. */
export function idOf(script: Script): string {
  if (script.kind === 'SCRIPT') return script.name
  if (!functionIds.has(script)) functionIds.set(script, shaOf(`${script.name} ${script.body}`))
  return functionIds.get(script)!
}

export class RefusedScripts {
  droppedCount = 0
  /** Expiry time by script id, oldest first. */
  readonly #untilMs = new Map<string, number>()
  readonly #monotonicMs: () => number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  add(id: string, forMs: number): void {
    const untilMs = Math.max(this.#untilMs.get(id) ?? 0, this.#monotonicMs() + Math.min(forMs, REFUSED_MS))
    if (this.#untilMs.size === REFUSED_COUNT_MAX && !this.#untilMs.has(id)) this.droppedCount++
    setBounded(this.#untilMs, id, untilMs, REFUSED_COUNT_MAX)
  }

  dropOld(): void {
    for (const [id, untilMs] of this.#untilMs) if (untilMs <= this.#monotonicMs()) this.#untilMs.delete(id)
  }

  /** The ids, each with the milliseconds for which it is still refused. */
  list(): [id: string, remainingMs: number][] {
    const nowMs = this.#monotonicMs()
    return [...this.#untilMs].map(([id, untilMs]) => [id, Math.max(0, Math.ceil(untilMs - nowMs))])
  }

  /** The error reply, or undefined if the script may run. */
  refusalOf(script: Script): string | undefined {
    if (this.#untilMs.size === 0) return undefined
    const remainingMs = (this.#untilMs.get(idOf(script)) ?? 0) - this.#monotonicMs()
    if (remainingMs <= 0) return undefined
    return `ERR Script refused: an earlier run wrote data and did not finish. Nothing was run. Fix the script, or try again in ${Math.ceil(remainingMs / 1000)} seconds.`
  }
}
