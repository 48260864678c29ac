/**
 * Application-level messages sent over the existing gossip connections.
 *
 * A message has a path (the recipient), a manifest (the payload type), an opaque payload and a reply path. It is sent
 * by stream, so it arrives intact and in order or not at all. Delivery is not acknowledged, so applications that need
 * that must send their own replies.
 */
import { isBytes, isName, type Message, type MessageSpec } from './messages.ts'

export const USER = 40

const PATH_BYTES_MAX = 256
const PAYLOAD_BYTES_MAX = 4 * 1024 * 1024

const isPath = isName(PATH_BYTES_MAX)
/** The reply path and the manifest may be empty. */
const isPathOrNone = (value: unknown): boolean => value === '' || isPath(value)

export type UserFrame = readonly [
  kind: typeof USER,
  path: string,
  manifest: string,
  payload: Uint8Array,
  senderPath: string,
]

export const USER_MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: USER, name: 'user', fields: [isPath, isPathOrNone, isBytes(PAYLOAD_BYTES_MAX), isPathOrNone] },
]

export interface UserMessage {
  readonly fromId: string
  readonly path: string
  readonly manifest: string
  /** A copy that the receiver owns. */
  readonly payload: Uint8Array
  readonly senderPath: string
}

/** Receives incoming user messages. */
export interface MessageSink {
  receive(message: UserMessage): void
}

/** Undefined if a field is invalid or too large. */
export function userFrameOf(
  path: string,
  manifest: string,
  payload: Uint8Array,
  senderPath: string,
): UserFrame | undefined {
  const message: UserFrame = [USER, path, manifest, payload, senderPath]
  const isValid = USER_MESSAGE_SPECS[0]!.fields.every((check, at) => check(message[at + 1]))
  return isValid ? message : undefined
}

export function userMessageOf(fromId: string, message: Message): UserMessage {
  const [, path, manifest, payload, senderPath] = message as UserFrame
  return { fromId, path, manifest, payload: Uint8Array.from(payload), senderPath }
}
