/**
 * Log fields that correlate a line with its request: the command, and the trace id if there is one.
 */
import type { LogFields } from '../../runtime/log/log.ts'
import { traceIdOf } from '../../runtime/tracing/traceparent.ts'
import type { Session } from './session.ts'

export function requestFields(session: Session): LogFields {
  const { lastCommand, traceparent, tracer } = session.caller ?? session
  const context = tracer?.span?.context ?? traceparent
  return { op: lastCommand, trace: context === null ? undefined : traceIdOf(context) }
}
