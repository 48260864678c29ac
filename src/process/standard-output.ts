/**
 * Writes lines to stdout or stderr without ever blocking. Node's own streams buffer without limit when a pipe is full,
 * crash the process when a pipe is closed or a disk is full, and block it while terminal output is suspended (Ctrl-S).
 */
import type { Buffer } from 'node:buffer'
import { constants, fstatSync, openSync, writeSync } from 'node:fs'
import { LineSink } from '../runtime/log/line-sink.ts'

const RETRY_MS = 100
const RETRY_MS_MAX = 5000

/** `onLost` is called with the number of dropped lines once the output is writable again. */
export function standardSink(which: 'stdout' | 'stderr', onLost: (count: number) => void): LineSink {
  const descriptor = openNonBlocking(which)
  const sink = new LineSink({
    write: (bytes, start) => tryWrite(descriptor, bytes, start),
    onStuck: () => retryLater(sink, RETRY_MS),
    onLost,
  })
  process.once('exit', () => sink.retry())
  return sink
}

function retryLater(sink: LineSink, delayMs: number): void {
  const retry = (): void => {
    if (!sink.retry()) retryLater(sink, Math.min(delayMs * 2, RETRY_MS_MAX))
  }
  setTimeout(retry, delayMs).unref()
}

/** Returns the number of bytes written. Any error (full or closed pipe, full disk) counts as 0, to be retried later. */
function tryWrite(descriptor: number, bytes: Buffer, start: number): number {
  try {
    return writeSync(descriptor, bytes, start)
  } catch {
    return 0
  }
}

/** Returns a non-blocking file descriptor for the stream. */
function openNonBlocking(which: 'stdout' | 'stderr'): number {
  const descriptor = which === 'stdout' ? 1 : 2
  // Regular files never block on a reader, and reopening one would reset the write offset.
  if (fstatSync(descriptor).isFile()) return descriptor
  try {
    // Reopen it, because O_NONBLOCK affects every process that shares the open file description.
    const mode = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY
    return openSync(`/proc/self/fd/${descriptor}`, mode)
  } catch {
    // Sockets cannot be reopened, and not every system has /proc. Initializing Node's own stream makes the descriptor
    // non-blocking.
    void process[which]
    return descriptor
  }
}
