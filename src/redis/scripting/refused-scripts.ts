/**
 * A temporary blocklist of script and function calls that wrote and then failed to terminate. Every node refuses them, so
 * that a retrying client cannot stall one primary after another. The same script may run with other keys or arguments,
 * because one script often serves a whole application, such as all queues of a job library.
 */
import { createHash } from 'node:crypto'
import type { Args } from '../../../resp/index.ts'
import { setBounded } from '../../runtime/scheduling/bounded-map.ts'
import type { Script } from './script.ts'
import { shaOf } from './script-cache.ts'

export const REFUSED_MS = 5 * 60_000
export const REFUSED_COUNT_MAX = 256

/** The arguments before this one are the command and the script, which EVAL and EVALSHA name differently. */
const KEY_COUNT_AT = 2

const functionIds = new WeakMap<Script, string>()

/** Identifies a call: the script, its keys and its arguments. */
export function idOf(script: Script, request: Args): string {
  const hash = createHash('sha1').update(scriptIdOf(script))
  for (let i = KEY_COUNT_AT; i < request.count; i++)
    hash.update(` ${request.length(i)} `).update(request.bytes.subarray(request.starts[i], request.ends[i]))
  return hash.digest('hex')
}

/** A function's id depends on its library's source, so a corrected library can run immediately. */
function scriptIdOf(script: Script): string {
  if (script.kind === 'SCRIPT') return script.name
  if (!functionIds.has(script)) functionIds.set(script, shaOf(`${script.name} ${script.body}`))
  return functionIds.get(script)!
}

export class RefusedScripts {
  droppedCount = 0
  /** Expiry time by call id, oldest first. */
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
  refusalOf(script: Script, request: Args): string | undefined {
    if (this.#untilMs.size === 0) return undefined
    const remainingMs = (this.#untilMs.get(idOf(script, request)) ?? 0) - this.#monotonicMs()
    if (remainingMs <= 0) return undefined
    return `ERR Script refused: an earlier run with these arguments wrote data and did not finish. Nothing was run. Fix the script, or try again in ${Math.ceil(remainingMs / 1000)} seconds.`
  }
}
