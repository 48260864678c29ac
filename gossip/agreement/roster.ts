/**
 * Cached views of a member list: sort orders, grouping by data center and monitoring rings.
 *
 * Member lists are immutable and rarely change, so each view is computed lazily and cached for the lifetime of its
 * list. A derived list inherits the views that are still valid. Nodes in one process can share identical lists, which
 * makes simulations of thousands of nodes feasible.
 */
import { memberDc } from '../datacenter.ts'
import { ringOrder } from '../heartbeats/watch-ring.ts'
import { compareAges } from './ages.ts'
import type { StateMember } from './mesh-state.ts'
import { addDigests, cacheMembersDigest, memberHash, membersDigest, subtractDigests } from './state-digest.ts'

export type Members = ReadonlyMap<string, StateMember>

interface CachedViews {
  ids: readonly string[] | undefined
  byDc: ReadonlyMap<string, readonly StateMember[]> | undefined
  byAddress: readonly StateMember[] | undefined
  rings: Map<string, readonly string[]> | undefined
  agedByDc: Map<string, readonly StateMember[]> | undefined
}

const viewCache = new WeakMap<Members, CachedViews>()

function viewsOf(members: Members): CachedViews {
  return viewCache.getOrInsertComputed(members, () => ({
    ids: undefined,
    byDc: undefined,
    byAddress: undefined,
    rings: undefined,
    agedByDc: undefined,
  }))
}

/** Sorted lexicographically. An id's index is its bit position in a SeenSet. */
export function sortedIds(members: Members): readonly string[] {
  const views = viewsOf(members)
  views.ids ??= [...members.keys()].sort()
  return views.ids
}

/** Index of the id among sorted ids, or -1. */
export function indexOfId(ids: readonly string[], id: string): number {
  let low = 0
  let high = ids.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ids[middle]! < id) low = middle + 1
    else high = middle
  }
  return ids[low] === id ? low : -1
}

/** By host, then by port number. */
export function membersByAddress(members: Members): readonly StateMember[] {
  const views = viewsOf(members)
  if (views.byAddress !== undefined) return views.byAddress
  const split = Array.from(members.values(), (member) => {
    const colon = member.address.lastIndexOf(':')
    return { host: member.address.slice(0, colon), port: Number(member.address.slice(colon + 1)), member }
  })
  split.sort((a, b) =>
    a.host === b.host ? a.port - b.port || (a.member.id < b.member.id ? -1 : 1) : a.host < b.host ? -1 : 1,
  )
  views.byAddress = split.map((entry) => entry.member)
  return views.byAddress
}

/** Groups members by data center, sorted by address. Data centers are ordered by their first member. */
export function membersByDc(members: Members): ReadonlyMap<string, readonly StateMember[]> {
  const views = viewsOf(members)
  views.byDc ??= Map.groupBy(membersByAddress(members), memberDc)
  return views.byDc
}

export function membersOfDc(members: Members, dc: string): readonly StateMember[] {
  return membersByDc(members).get(dc) ?? []
}

/** The monitoring ring of a data center. */
export function ringOf(members: Members, dc: string): readonly string[] {
  const views = viewsOf(members)
  views.rings ??= new Map()
  return views.rings.getOrInsertComputed(dc, () =>
    ringOrder(membersOfDc(members, dc).map((member) => member.id)),
  )
}

/** The members of a data center that have ever been `up`, oldest first. */
export function dcMembersByAge(members: Members, dc: string): readonly StateMember[] {
  const views = viewsOf(members)
  views.agedByDc ??= new Map()
  return views.agedByDc.getOrInsertComputed(dc, () =>
    membersOfDc(members, dc)
      .filter((member) => member.upNumber > 0)
      .sort(compareAges),
  )
}

/** Returns a list with members added, replaced or removed, reusing an identical list from `pool` if there is one. */
export function changeMembers(
  members: Members,
  put: readonly StateMember[],
  drop: readonly string[] = [],
  pool?: MembersPool,
): Members {
  if (put.length === 0 && drop.length === 0) return members
  const change = new Map<string, StateMember | undefined>()
  for (const id of drop) if (members.has(id)) change.set(id, undefined)
  for (const member of put) change.set(member.id, member)
  let digest = membersDigest(members)
  let size = members.size
  for (const [id, member] of change) {
    const former = members.get(id)
    if (former !== undefined) digest = subtractDigests(digest, memberHash(former))
    if (member !== undefined) digest = addDigests(digest, memberHash(member))
    size += (member === undefined ? 0 : 1) - (former === undefined ? 0 : 1)
  }
  return pool?.find(digest, size) ?? copyMembers(members, change, digest)
}

function copyMembers(
  members: Members,
  change: ReadonlyMap<string, StateMember | undefined>,
  digest: number,
): Members {
  const changed = new Map(members)
  let isSameSet = true
  for (const [id, member] of change) {
    isSameSet &&= member !== undefined && changed.has(id)
    if (member === undefined) changed.delete(id)
    else changed.set(id, member)
  }
  cacheMembersDigest(changed, digest)
  const ids = viewCache.get(members)?.ids
  if (isSameSet && ids !== undefined) viewsOf(changed).ids = ids
  return changed
}

/** Interns member lists across the nodes of one process. Bounded: evicting a list only loses sharing. */
export class MembersPool {
  readonly #byDigest = new Map<number, Members>()
  readonly #countMax: number

  constructor(countMax = 256) {
    this.#countMax = countMax
  }

  find(digest: number, size: number): Members | undefined {
    const known = this.#byDigest.get(digest)
    return known?.size === size ? known : undefined
  }

  intern(members: Members): Members {
    const digest = membersDigest(members)
    const known = this.find(digest, members.size)
    if (known !== undefined) return known
    if (this.#byDigest.size >= this.#countMax) {
      for (const first of this.#byDigest.keys()) {
        this.#byDigest.delete(first)
        break
      }
    }
    this.#byDigest.set(digest, members)
    return members
  }

  get size(): number {
    return this.#byDigest.size
  }
}
