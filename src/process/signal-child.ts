/**
 * Sends signals to child processes. Under Deno, `ChildProcess.kill` ignores every call after the first.
 */
import type { ChildProcess } from 'node:child_process'
import { RUNTIME } from '../runtime/engine.ts'

/** Does nothing unless the child is running, because its process ID may have been reused. */
export function signalChild(child: ChildProcess | undefined, signal: NodeJS.Signals): void {
  if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  if (RUNTIME !== 'Deno') return void child.kill(signal)
  try {
    process.kill(child.pid, signal)
  } catch {
    // The child has exited, and the event is still to come.
  }
}
