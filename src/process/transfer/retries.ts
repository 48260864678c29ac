/**
 * Repeats a step of a backup or restore that has failed for a reason which may pass.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ProgressDisplay } from './progress-display.ts'
import { TransferError } from './server.ts'

const ATTEMPTS_MAX = 3
const RETRY_MS = 2000

/** A failure after which another attempt may succeed, such as a failover or a broken connection. */
export class TransientFailure extends TransferError {}

/** Connects a transfer to its user. */
export interface TransferControl {
  readonly progress: ProgressDisplay
  /** Aborted with a TransferError when the user interrupts the command. */
  readonly signal: AbortSignal
}

/** `what` completes the phrase "Retrying ...". */
export async function withRetries<Result>(
  what: string,
  { progress, signal }: TransferControl,
  run: () => Promise<Result>,
): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await run()
    } catch (error) {
      signal.throwIfAborted()
      if (!(error instanceof TransientFailure) || attempt === ATTEMPTS_MAX) throw error
      progress.log(`Retrying ${what}, because ${error.message}.`)
    } finally {
      progress.stop()
    }
    await sleep(RETRY_MS)
  }
}
