/**
 * Creates a session without a client, used for replaying replicated changes and as the executor's idle session. The
 * caller discards its output.
 */
import { ReplyWriter, SlabPool } from '../../../resp/index.ts'
import { Session, type SessionConnection } from './session.ts'

const NULL_CONNECTION: SessionConnection = {
  block() {},
  unblock() {},
  hold() {},
  release() {},
  markDirty() {},
  reserveReply: () => 0,
  distanceFrom: (_placeholder, length) => length,
  fillReply() {},
  fillSpan() {},
  fillChunks() {},
  sendShared() {},
  replaceReplies() {},
  closeAfterFlush() {},
  closeWithReadyReplies() {},
  destroy() {},
  setListening() {},
  isReplying: false,
  queuedBytes: 0,
  unsentBytes: 0,
  pendingBytes: 0,
  bufferBytes: 0,
  remoteAddress: '',
  localAddress: '',
  descriptor: -1,
  isTls: false,
  certificateName: '',
}

export function createInternalSession(writer = new ReplyWriter(new SlabPool())): Session {
  const session = new Session(0, writer, NULL_CONNECTION, 0)
  session.isAuthenticated = true
  return session
}
