/**
 * The W3C trace context, `00-<trace id>-<span id>-<flags>`. Clients, HTTP headers and peer frames all carry it in this
 * form, so it is kept as a string.
 */

/** A string validated by `parseTraceparent`. */
export type Traceparent = `00-${string}`

/** Future versions may append fields. Longer input is rejected. */
export const TRACEPARENT_LENGTH_MAX = 512
const FORMAT = /^(?!ff)([\da-f]{2})-((?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2})(-.*)?$/

/** Returns null if malformed. The W3C spec says to proceed as if there were no context. */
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
