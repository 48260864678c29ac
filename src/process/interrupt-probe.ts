/**
 * Distinguishes a SIGINT for the whole process group, such as Ctrl-C, from one for this process alone. Node.js does not
 * report the sender of a signal, so an idle process waits in the group: only the first kind terminates it.
 */
import { spawn } from 'node:child_process'

export interface InterruptProbe {
  /** Ends the probe. Resolves with true if it had received SIGINT, and with false otherwise or if it could not start. */
  finish(): Promise<boolean>
}

export function startInterruptProbe(): InterruptProbe {
  const probe = spawn('cat', [], { stdio: ['pipe', 'ignore', 'ignore'] })
  const wasInterrupted = new Promise<boolean>((resolve) => {
    probe.on('exit', (_code, signal) => resolve(signal === 'SIGINT'))
    probe.on('error', () => resolve(false))
  })
  probe.stdin?.on('error', () => {})
  return {
    finish() {
      probe.stdin?.end()
      return wasInterrupted
    },
  }
}
