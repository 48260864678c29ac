/*
 * Formats messages and shards as single lines, for transcripts and failure reports. A position is written TERM:INDEX.
 */
import type { Entry } from '../../../src/raft/log/entry.ts'
import type { Position } from '../../../src/raft/log/position.ts'
import type { Member } from '../../../src/raft/member.ts'
import type { Body, Message, SyncFrame, SyncReply } from '../../../src/raft/messages.ts'
import type { Shard } from '../../../src/raft/shard.ts'
import { ABSENT, isSameVersion, type Key } from '../../../src/raft/store.ts'
import { startOf } from './toy-node.ts'

/** A for the first member of node A, A' for the second. */
export function nameOf(member: Member): string {
  return member[0] + "'".repeat(startOf(member) - 1)
}

export function describeMessage(from: Member, to: Member, message: Message): string {
  const text =
    message.type !== 'shard'
      ? `descriptors ${message.descriptors.map(({ epoch, slots }) => `${slots} in epoch ${epoch}`).join('; ')}`
      : `term ${message.header.term}  ${describeBody(message.body)}`
  return `${nameOf(from)} > ${nameOf(to)}  ${text}`
}

export function describeShard({ descriptor, hasWorkingPrimary, primary, role, state }: Shard): string {
  const { awaitsSecondCopy, isCommitted, learners, replacement, term, version, voters } = state.configuration
  return words(
    `${nameOf(state.host.self)}: slots ${descriptor.slots} in epoch ${descriptor.epoch}, ${role} in term ${state.term}`,
    !hasWorkingPrimary && '(no working primary)',
    primary?.writeObstacle && `(${primary.writeObstacle})`,
    `${state.isWhole ? 'whole' : 'syncing'} at ${positionText(state.log.last)}, commit ${positionText(state.commit)},`,
    state.seal && `sealed by ${state.seal.kind},`,
    `configuration ${term}.${version} of ${voters.map(nameOf).join(' ')}`,
    replacement && `(${nameOf(replacement.incoming)} replaces ${nameOf(replacement.outgoing)})`,
    learners.length > 0 && `with learners ${learners.map(nameOf).join(' ')}`,
    !isCommitted && '(uncommitted)',
    awaitsSecondCopy && '(awaits a second copy)',
  )
}

export function describeBody(body: Body): string {
  switch (body.type) {
    case 'append':
      return words(
        `append after ${positionText(body.previous)}`,
        entriesText(body.entries),
        !body.isClaim && '(no claim)',
      )
    case 'ack':
      return words(
        body.isAccepted ? 'ack' : 'refusal at',
        positionText(body.position),
        !body.isWhole && '(syncing)',
      )
    case 'vote-request':
      return words(
        body.isPreVote ? 'pre-vote' : 'vote',
        `for ${positionText(body.credentials.position)}?`,
        body.kind !== 'ordinary' && `(${body.kind})`,
      )
    case 'vote-reply':
      return body.isGranted ? 'granted' : 'refused'
    case 'sync':
      return `sync ${describeFrame(body.frame)}`
    case 'sync-reply':
      return `sync ${describeResult(body.result)}`
    default:
      return body.type
  }
}

function describeFrame(frame: SyncFrame): string {
  switch (frame.kind) {
    case 'entries':
      return `entries ${entriesText(frame.entries)}`
    case 'versions':
      return `versions ${keysText(frame.versions.map(({ key }) => key))}`
    case 'images': {
      const keys = frame.images.map(({ key, version }) =>
        isSameVersion(version, ABSENT) ? `${key}(absent)` : key,
      )
      return `images ${keysText(keys)}`
    }
    case 'slices':
      return words(`slices of ${keysText([frame.key])}`, frame.isLast && '(last)')
    case 'chunk':
      return `chunk of ${frame.chunk.keyCount} keys`
    default:
      return frame.kind
  }
}

function describeResult(result: SyncReply['result']): string {
  if (typeof result === 'string') return result
  const { commonIndex, differingRanges, emptyRanges, missingKeys } = result
  const needs = words(
    commonIndex !== null && `common index ${commonIndex}`,
    missingKeys.length > 0 && `missing ${keysText(missingKeys)}`,
    differingRanges.length > 0 && `${differingRanges.length} ranges differ`,
    emptyRanges.length > 0 && `${emptyRanges.length} ranges are empty`,
  )
  return needs === '' ? 'ok' : needs
}

function entriesText(entries: readonly Entry[]): string {
  return entries.length === 0 ? '' : `[${entries.map(({ kind }) => kind).join(', ')}]`
}

/** Omits the database and the slot. */
function keysText(keys: readonly Key[]): string {
  return keys.map((key) => key.slice(4)).join(' ')
}

function positionText({ index, term }: Position): string {
  return `${term}:${index}`
}

function words(...parts: (string | false | null | undefined)[]): string {
  return parts.filter(Boolean).join(' ')
}
