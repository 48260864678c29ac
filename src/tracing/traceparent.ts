/**
 * Traceparent [Rule]: the W3C trace context, `00-<trace id>-<span id>-<flags>`. Clients, HTTP headers and peer frames all carry
 * this text, and the node keeps it as it is.
 */

/** A text that has passed `parseTraceparent`. */
export type Traceparent = `00-${string}`

/** Later versions may append fields. Longer texts are not read. */
export const TRACEPARENT_LENGTH_MAX = 512
const FORMAT = /^(?!ff)([\da-f]{2})-((?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2})(-.*)?$/

/** Null: the text is malformed. The W3C rule is to go on as if there were no context. */
export function parseTraceparent(text: string): Traceparent | null {
  const match = text.length <= TRACEPARENT_LENGTH_MAX ? FORMAT.exec(text) : null
  if (match === null || (match[1] === '00' && match[3] !== undefined)) return null
  return `00-${match[2]}`
}

export function traceIdOf(context: Traceparent): string {
  return context.slice(3, 35)
}

export function spanIdOf(context: Traceparent): string {
  return context.slice(36, 52)
}

export function isSampled(context: Traceparent): boolean {
  return (Number.parseInt(context.slice(53), 16) & 1) === 1
}
