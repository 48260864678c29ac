/**
 * Standard output [Adapter]: writes lines to the standard output or standard error of this process without ever blocking.
 * Node.js' own streams queue without a limit when a pipe is full, end the process when a pipe is closed or a disk is full,
 * and stop it while a terminal is held (Ctrl-S).
 */
import type { Buffer } from 'node:buffer'
import { constants, fstatSync, openSync, writeSync } from 'node:fs'
import { LineOutlet } from '../log/line-outlet.ts'

const RETRY_MS = 100
const RETRY_MS_MAX = 5000

/** `onLost`: called with the number of lost lines as soon as the output accepts lines again. */
export function standardOutlet(which: 'stdout' | 'stderr', onLost: (count: number) => void): LineOutlet {
  const descriptor = withoutWaiting(which)
  const outlet = new LineOutlet({
    write: (bytes, start) => bytesTaken(descriptor, bytes, start),
    onStuck: () => retryLater(outlet, RETRY_MS),
    onLost,
  })
  process.once('exit', () => outlet.retry())
  return outlet
}

function retryLater(outlet: LineOutlet, delayMs: number): void {
  const again = (): void => {
    if (!outlet.retry()) retryLater(outlet, Math.min(delayMs * 2, RETRY_MS_MAX))
  }
  setTimeout(again, delayMs).unref()
}

/** On any error (full, closed, no space left) the output accepts 0 bytes now, and perhaps more later. */
function bytesTaken(descriptor: number, bytes: Buffer, start: number): number {
  try {
    return writeSync(descriptor, bytes, start)
  } catch {
    return 0
  }
}

/** A descriptor of that output on which no write blocks. */
function withoutWaiting(which: 'stdout' | 'stderr'): number {
  const descriptor = which === 'stdout' ? 1 : 2
  // Writes to a file do not wait for a reader, and a file opened again would be written from its beginning.
  if (fstatSync(descriptor).isFile()) return descriptor
  try {
    // Open it again, because all processes that share an open file share its mode.
    const mode = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY
    return openSync(`/proc/self/fd/${descriptor}`, mode)
  } catch {
    // A socket cannot be opened again, and not every system has /proc. Node.js' own stream makes the descriptor non-blocking.
    void process[which]
    return descriptor
  }
}
