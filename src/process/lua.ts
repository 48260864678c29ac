/**
 * Loads the Lua engine when the first script runs, which is in the middle of a command and therefore synchronous. In the package, the
 * engine and the source text of its worker are part of the server's one file, so that no bundler can lose them.
 */
import { createRequire } from 'node:module'
import type { ScriptEngine } from '../redis/lua/redis/host.ts'
import type { LuaPorts } from '../redis/scripting/script.ts'
import type { TimerGroup } from '../runtime/scheduling/timers.ts'
import { WorkerScriptThread } from './script-thread/thread.ts'

type LuaModule = typeof import('../redis/lua/index.ts')

let engine: ScriptEngine | undefined

export function loadEngine(): ScriptEngine {
  engine ??= loadModule().scriptEngine
  return engine
}

function loadModule(): LuaModule {
  if (typeof BUILD_COMMONJS !== 'undefined') return require('../redis/lua/index.ts')
  return createRequire(import.meta.url)('../redis/lua/index.ts')
}

function workerCode(): string {
  if (typeof BUILD_SCRIPT_WORKER !== 'undefined') return BUILD_SCRIPT_WORKER
  const path = createRequire(import.meta.url).resolve('./script-thread/worker.ts')
  return `require(${JSON.stringify(path)})`
}

export function releaseLuaHost(): void {
  engine?.releaseHost()
}

export function luaPorts({ soon }: TimerGroup): LuaPorts & { readonly thread: WorkerScriptThread } {
  return { engine: loadEngine, thread: new WorkerScriptThread(workerCode, soon) }
}
