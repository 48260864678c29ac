/**
 * Logs when a node's memory is nearly full, full, and back below the limit. Brief spikes are not logged, because this
 * node or other primaries may be about to evict keys.
 */
import { formatDuration, type OperatorLog } from './operator-log.ts'

/** Either state has to last this long before it is reported. */
const DEBOUNCE_MS = 2000
const WARNING_PERCENT = 80
/** Usage must fall below this before the next warning, so that usage around 80 % does not fill the log. */
const REARM_PERCENT = 70
const MEBIBYTE = 1_048_576

export interface MemorySettings {
  readonly maxmemoryBytes: number
  readonly policy: string
}

export const formatMegabytes = (bytes: number): string => `${Math.ceil(bytes / MEBIBYTE)} MB`

export function containerTooSmall(subject: string, shortfallBytes: number): { text: string; advice: string } {
  return {
    text: `${subject} can exceed the memory limit of its container under load.`,
    advice: `Raise the limit or lower maxmemory by at least ${formatMegabytes(shortfallBytes)}.`,
  }
}

export class MemoryMessages {
  readonly #operatorLog: OperatorLog
  #hasLoggedFull = false
  #loggedMs = 0
  #changedMs = 0
  #wasFull = false
  #hasWarned = false

  constructor(operatorLog: OperatorLog) {
    this.#operatorLog = operatorLog
  }

  /** Warns before writes are refused. With an eviction policy, full memory is normal. */
  checkUsage(usedBytes: number, { maxmemoryBytes, policy }: MemorySettings): void {
    const mayRefuse = maxmemoryBytes > 0 && policy === 'noeviction'
    const percent = mayRefuse ? Math.floor((100 * usedBytes) / maxmemoryBytes) : 0
    if (percent < REARM_PERCENT) this.#hasWarned = false
    if (percent < WARNING_PERCENT || this.#hasWarned) return
    this.#hasWarned = true
    const message =
      `memory is ${Math.min(percent, 100)} % full (maxmemory ${Math.round(maxmemoryBytes / MEBIBYTE)} MB): at 100 % writes are refused. ` +
      'Add memory, or set maxmemory-policy allkeys-lru and name any queues and locks in maxmemory-protected-keys'
    this.#operatorLog.report('warning', 'memory-nearly-full', message, { usedBytes, maxmemoryBytes })
  }

  /** `isFull` means that writes which need memory are being refused. */
  poll(isFull: boolean, { maxmemoryBytes, policy }: MemorySettings, nowMs: number): void {
    if (isFull !== this.#wasFull) this.#changedMs = nowMs
    this.#wasFull = isFull
    if (isFull === this.#hasLoggedFull || nowMs - this.#changedMs < DEBOUNCE_MS) return
    this.#hasLoggedFull = isFull
    if (isFull) {
      this.#loggedMs = this.#changedMs
      const limit = `maxmemory ${Math.round(maxmemoryBytes / MEBIBYTE)} MB, ${policy}`
      const message = `memory is full (${limit}): writes that need memory are refused`
      this.#operatorLog.report('warning', 'memory-full', message, { maxmemoryBytes, policy })
    } else {
      const fullMs = this.#changedMs - this.#loggedMs
      this.#operatorLog.report(
        'warning',
        'memory-relieved',
        `memory is below the limit again after ${formatDuration(fullMs)}: writes are accepted`,
      )
    }
  }
}
