/**
 * Names the participants of a shard. A node that restarts without its state is a new member, because the old one may have
 * acknowledged entries and cast votes that the new one does not remember.
 */

export type NodeId = string

/** A node ID and a storage ID, which is drawn whenever a node starts with an empty or untrusted state. */
export type Member = `${NodeId}/${string}`

export function memberOf(nodeId: NodeId, storageId: string): Member {
  return `${nodeId}/${storageId}`
}

export function nodeOf(member: Member): NodeId {
  return member.slice(0, member.lastIndexOf('/'))
}

export function without(members: readonly Member[], removed: Member): Member[] {
  return members.filter((member) => member !== removed)
}
