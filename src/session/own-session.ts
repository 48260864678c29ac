/**
 * Creates a session without a client, used for replaying effects and as the executor's idle session. The caller
 * discards its output.
 */
import { ReplyWriter, SlabPool } from '../../resp/index.ts'
import { Session, type SessionConnection } from './session.ts'

const NOWHERE: SessionConnection = {
  block() {},
  unblock() {},
  hold() {},
  release() {},
  markDirty() {},
  reserveReply: () => 0,
  distanceFrom: (_place, length) => length,
  fillReply() {},
  fillSpan() {},
  fillPieces() {},
  sendShared() {},
  replaceReplies() {},
  closeAfterFlush() {},
  destroy() {},
  listens() {},
  isAnswering: false,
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

export function ownSession(writer = new ReplyWriter(new SlabPool())): Session {
  const session = new Session(0, writer, NOWHERE, 0)
  session.isAuthenticated = true
  return session
}
