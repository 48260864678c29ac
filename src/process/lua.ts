/**
 * Loads the Lua engine when the first script runs. The engine and its worker are bundled as separate CommonJS files, so
 * a node starts without reading them and can load them synchronously during a command.
 */
import { createRequire } from 'node:module'
import type { ScriptEngine } from '../lua/redis/host.ts'
import type { TimerGroup } from '../scheduling/timers.ts'
import type { LuaPorts } from '../scripting/script.ts'
import { WorkerScriptThread } from './script-thread/thread.ts'

/** Tests run the sources through tsx. */
const IS_SOURCE = import.meta.url.endsWith('.ts')
const EXTENSION = IS_SOURCE ? 'ts' : 'cjs'
const load = createRequire(import.meta.url)

let engine: ScriptEngine | undefined

export function loadEngine(): ScriptEngine {
  engine ??= (load(`../lua/index.${EXTENSION}`) as typeof import('../lua/index.ts')).scriptEngine
  return engine
}

export function releaseLuaHost(): void {
  engine?.releaseHost()
}

export function luaPorts({ soon }: TimerGroup): LuaPorts & { readonly thread: WorkerScriptThread } {
  const workerModules = [...(IS_SOURCE ? ['tsx/cjs'] : []), `./script-thread/worker.${EXTENSION}`]
  return {
    engine: loadEngine,
    thread: new WorkerScriptThread(() => workerModules.map((name) => load.resolve(name)), soon),
  }
}
