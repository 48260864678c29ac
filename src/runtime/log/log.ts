/**
 * The logger. Writes one line per event to a sink, as JSON or human-readable text.
 *
 * Messages are constant strings, and variable data goes into fields. This lets the message serve as the rate limit key,
 * so a partition cannot flood the disk: each message gets ten lines per second, then a count of the rest. Levels use
 * Redis' names and pino's numbers. Fields whose names suggest a secret are redacted.
 */
export type LogLevel = 'debug' | 'verbose' | 'notice' | 'warning'
/** The lowest level that is written. */
export type LogThreshold = LogLevel | 'nothing'
export type LogFormat = 'json' | 'pretty'
export type LogFields = Readonly<Record<string, unknown>>

export interface LogOptions {
  /** Gets each line without its newline. */
  readonly sink: (line: string) => void
  readonly nowMs: () => number
  readonly node?: string
  readonly level?: LogThreshold
  readonly format?: LogFormat
}

const LEVEL_NUMBERS: Readonly<Record<LogThreshold, number>> = {
  debug: 10,
  verbose: 20,
  notice: 30,
  warning: 40,
  nothing: Number.POSITIVE_INFINITY,
}

const LINES_PER_SECOND_MAX = 10
const WINDOW_MS = 1000
/** Limit on distinct rate limit keys. Further messages share one key. */
const MESSAGES_MAX = 1024
const MESSAGE_LENGTH_MAX = 2000
const FIELD_LENGTH_MAX = 1000
const OTHER_MESSAGES = 'further messages'

const SECRET_NAME = /pass|secret|token|credential|auth$/i
const RESERVED: ReadonlySet<string> = new Set(['level', 'time', 'node', 'comp', 'msg'])

interface Window {
  readonly component: string
  readonly message: string
  readonly level: LogLevel
  startMs: number
  count: number
  suppressedCount: number
}

/** State shared by a logger and its children. */
interface Output {
  readonly sink: (line: string) => void
  readonly nowMs: () => number
  readonly format: LogFormat
  readonly windows: Map<string, Window>
  readonly node: string
  threshold: number
  requestFields?: () => LogFields | undefined
}

export class Log {
  private readonly output: Output
  private readonly component: string

  constructor(options: LogOptions, component = 'server', shared?: Output) {
    this.component = component
    this.output = shared ?? {
      sink: options.sink,
      nowMs: options.nowMs,
      format: options.format ?? 'json',
      windows: new Map(),
      node: options.node ?? '',
      threshold: LEVEL_NUMBERS[options.level ?? 'notice'],
    }
  }

  /** Returns a logger for another component, sharing the level, node name and rate limits. */
  child(component: string): Log {
    return new Log(this.output, component, this.output)
  }

  setLevel(level: LogThreshold): void {
    this.output.threshold = LEVEL_NUMBERS[level]
  }

  /** Adds the fields of the currently running request, if any, to each line. */
  setRequestFields(read: () => LogFields | undefined): void {
    this.output.requestFields = read
  }

  /** Whether this level is enabled. Check it before computing expensive fields. */
  isOn(level: LogLevel): boolean {
    return LEVEL_NUMBERS[level] >= this.output.threshold
  }

  debug(message: string, fields?: LogFields): void {
    this.write('debug', message, fields)
  }

  verbose(message: string, fields?: LogFields): void {
    this.write('verbose', message, fields)
  }

  notice(message: string, fields?: LogFields): void {
    this.write('notice', message, fields)
  }

  warning(message: string, fields?: LogFields): void {
    this.write('warning', message, fields)
  }

  /**
   * Logs a fully formatted message. `event` identifies its type and is the rate limit key. The pretty format prints
   * only the message; JSON includes the fields.
   */
  report(level: LogLevel, event: string, message: string, fields: LogFields = {}): void {
    if (!this.isOn(level)) return
    const now = this.output.nowMs()
    if (!this.tryAdmit(level, event, now)) return
    const isPretty = this.output.format === 'pretty'
    this.print(level, this.component, now, message, isPretty ? {} : { event, ...fields })
  }

  /** Reports the lines suppressed in expired windows. Call about once a second and before exit. */
  onTick(): void {
    const now = this.output.nowMs()
    for (const [key, window] of this.output.windows) {
      if (isExpired(window, now)) {
        this.output.windows.delete(key)
        this.reportSuppressed(window, now)
      }
    }
  }

  private write(level: LogLevel, message: string, fields: LogFields | undefined): void {
    if (LEVEL_NUMBERS[level] < this.output.threshold) return
    const now = this.output.nowMs()
    if (this.tryAdmit(level, message, now)) this.print(level, this.component, now, message, fields)
  }

  private tryAdmit(level: LogLevel, message: string, now: number): boolean {
    const { windows } = this.output
    let key = `${this.component} ${message}`
    let window = windows.get(key)
    if (window === undefined && windows.size >= MESSAGES_MAX) {
      this.onTick()
      key = OTHER_MESSAGES
      window = windows.get(key)
    }
    if (window === undefined) {
      const named = key === OTHER_MESSAGES ? OTHER_MESSAGES : message
      window = {
        component: this.component,
        message: named,
        level,
        startMs: now,
        count: 0,
        suppressedCount: 0,
      }
      windows.set(key, window)
    } else if (isExpired(window, now)) {
      this.reportSuppressed(window, now)
      window.startMs = now
      window.count = 0
      window.suppressedCount = 0
    }
    if (window.count < LINES_PER_SECOND_MAX) {
      window.count++
      return true
    }
    window.suppressedCount++
    return false
  }

  private reportSuppressed(window: Window, now: number): void {
    if (window.suppressedCount === 0) return
    const of = { of: window.message }
    this.print(window.level, window.component, now, `suppressed ${window.suppressedCount}`, of)
  }

  private print(level: LogLevel, component: string, now: number, message: string, fields?: LogFields): void {
    const shown = shorten(message, MESSAGE_LENGTH_MAX)
    const safe = sanitizeFields({ ...this.output.requestFields?.(), ...fields })
    const { format, node, sink } = this.output
    sink(
      format === 'json'
        ? formatJson(level, now, node, component, shown, safe)
        : formatPretty(level, now, component, shown, safe),
    )
  }
}

/** Also true if the clock was set back. */
function isExpired(window: Window, now: number): boolean {
  return now - window.startMs >= WINDOW_MS || now < window.startMs
}

function shorten(text: string, lengthMax: number): string {
  return text.length <= lengthMax ? text : `${text.slice(0, lengthMax)}...`
}

/** Converts fields to printable values and redacts secrets. Reserved names get a trailing underscore. */
function sanitizeFields(fields: LogFields): [name: string, value: string | number | boolean | null][] {
  const pairs: [string, string | number | boolean | null][] = []
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue
    const freeName = RESERVED.has(name) ? `${name}_` : name
    pairs.push([freeName, SECRET_NAME.test(name) ? '(hidden)' : printable(value)])
  }
  return pairs
}

function printable(value: unknown): string | number | boolean | null {
  if (typeof value === 'number' || typeof value === 'boolean' || value === null) return value
  if (value instanceof Error) return shorten(value.stack ?? value.message, FIELD_LENGTH_MAX)
  if (value instanceof Uint8Array) return `(${value.length} bytes)`
  if (Array.isArray(value)) return shorten(value.map(printable).join(','), FIELD_LENGTH_MAX)
  return shorten(typeof value === 'object' ? '(object)' : String(value), FIELD_LENGTH_MAX)
}

type Pairs = readonly (readonly [name: string, value: string | number | boolean | null])[]

function formatJson(
  level: LogLevel,
  now: number,
  node: string,
  component: string,
  message: string,
  pairs: Pairs,
): string {
  let line = `{"level":${LEVEL_NUMBERS[level]},"time":${now}`
  if (node !== '') line += `,"node":${JSON.stringify(node)}`
  line += `,"comp":${JSON.stringify(component)},"msg":${JSON.stringify(message)}`
  for (const [name, value] of pairs) line += `,${JSON.stringify(name)}:${JSON.stringify(value)}`
  return `${line}}`
}

/** `12:34:56.789 notice  server   ready port=6379`; control characters cannot break out of the line. */
function formatPretty(
  level: LogLevel,
  now: number,
  component: string,
  message: string,
  pairs: Pairs,
): string {
  const clock = new Date(now).toISOString().slice(11, 23)
  let line = `${clock} ${level.padEnd(7)} ${component.padEnd(8)} ${withoutControls(message)}`
  for (const [name, value] of pairs) {
    const text = String(value)
    line += ` ${withoutControls(name)}=${/^[^\s"=]+$/.test(text) ? withoutControls(text) : JSON.stringify(text)}`
  }
  return line
}

function withoutControls(text: string): string {
  return text.replace(/[\x00-\x1f\x7f-\x9f]/g, ' ')
}
