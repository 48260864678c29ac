/**
 * Queries the other owners for their versions of a set of keys, with one frame per owner. `onVersion` is not called for
 * owners that do not reply.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { type KeyName, type PeerPort, READ_VERSIONS, writeKeyName } from '../peer-port.ts'

const DEADLINE_MS = 5000

export interface OwnedKey extends KeyName {
  readonly peerIds: readonly string[]
}

/** `state` is one of the KEY_STATE_ constants (owner-replies.ts). */
export type VersionCallback<Key> = (
  key: Key,
  peerId: string,
  state: number,
  version: number,
  term: number,
) => void

/** Calls `done` once, asynchronously, when no reply is outstanding. */
export function queryVersions<Key extends OwnedKey>(
  peers: PeerPort,
  keys: readonly Key[],
  onVersion: VersionCallback<Key>,
  done: () => void,
): void {
  const byPeer = new Map<string, Key[]>()
  for (const key of keys) for (const peerId of key.peerIds) pushTo(byPeer, peerId, key)
  let pending = byPeer.size
  if (pending === 0) assertionFailed('Versions are requested from at least one owner.')
  for (const [peerId, peerKeys] of byPeer) {
    const body = new ByteWriter()
    for (const key of peerKeys) writeKeyName(key, body)
    const onEnd = (outcome: Outcome): void => {
      if (outcome.kind === 'reply') {
        const input = new ByteReader(outcome.bytes, outcome.start, outcome.end)
        for (const key of peerKeys) {
          const [state, version, term] = [input.u8(), input.f64(), input.u32()]
          if (!input.isBroken && Number.isSafeInteger(version)) onVersion(key, peerId, state, version, term)
        }
      }
      if (--pending < 0) assertionFailed('Each request for versions has one result.', { peerId })
      if (pending === 0) done()
    }
    peers.request(peerId, verbs.read, [READ_VERSIONS], body.bytes, DEADLINE_MS, onEnd, 0, body.length)
  }
}

export function pushTo<Key>(byPeer: Map<string, Key[]>, peerId: string, key: Key): void {
  const keys = byPeer.get(peerId)
  if (keys === undefined) byPeer.set(peerId, [key])
  else keys.push(key)
}
