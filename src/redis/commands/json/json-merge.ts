/**
 * Applies the patch of JSON.MERGE to the matches of its path, which may contain each other.
 */
import type { Json } from '../../../store/json/json-text.ts'
import { JsonDocument, type Match, type WorkBudget } from './json-document.ts'
import { joinWithCommas } from './json-edits.ts'

const COLON = Buffer.from(':')

/**
 * Takes matches in document order. Outer matches are merged first, and an inner match is skipped if that has removed its
 * location.
 */
export function mergeAll(
  document: JsonDocument,
  matches: readonly Match[],
  json: Json,
  work: WorkBudget,
): void {
  const patch = new JsonDocument(json.bytes, work)
  // The next match in document order is the last element.
  const pending = matches.toReversed()
  let deepest = 0
  const hasMatchBefore = (offset: number): boolean => pending.length > 0 && pending.at(-1)!.start < offset
  const skipTo = (offset: number): void => {
    while (hasMatchBefore(offset)) pending.pop()
  }

  /** `text` is what the outer merges have left at the location of `original`. */
  const mergeWithin = (original: Match, text: Buffer): Buffer => {
    let value = new JsonDocument(text, work)
    if (hasMatchBefore(original.start + 1)) {
      value = new JsonDocument(applyMergePatch(patch, patch.root, value, value.root), work)
      deepest = Math.max(deepest, original.depth)
      skipTo(original.start + 1)
    }
    if (!hasMatchBefore(original.end)) return value.bytes
    const children = childrenByLocation(value, value.root)
    for (const [location, originalChild] of childrenByLocation(document, original)) {
      const child = children.get(location)
      if (child !== undefined && hasMatchBefore(originalChild.end))
        value.splice(child.start, child.end, mergeWithin(originalChild, value.bytesOf(child)))
      skipTo(originalChild.end)
    }
    return value.result()
  }

  while (pending.length > 0) {
    const match = pending.at(-1)!
    const merged = mergeWithin(match, document.bytes.subarray(match.start, match.end))
    document.splice(match.start, match.end, merged, deepest + json.depth)
  }
}

/** A location is a member name or an array index. */
function childrenByLocation(document: JsonDocument, parent: Match): Map<string | number, Match> {
  const isArray = document.typeOf(parent) === 'array'
  return new Map(
    document
      .childrenOf(parent)
      .map((child, i) => [isArray ? i : document.nameOf(child).toString('latin1'), child]),
  )
}

/** JSON Merge Patch, RFC 7396: objects are merged by name, null removes a member, and any other value replaces. */
export function applyMergePatch(
  patch: JsonDocument,
  change: Match,
  document?: JsonDocument,
  target?: Match,
): Buffer {
  if (patch.typeOf(change) !== 'object') return patch.bytesOf(change)
  const before = document && target && document.typeOf(target) === 'object' ? document.childrenOf(target) : []
  const targets = new Map(before.map((child) => [document!.nameOf(child).toString('latin1'), child]))
  const members = new Map(
    [...targets].map(([name, child]) => [name, document!.bytes.subarray(child.nameStart, child.end)]),
  )
  for (const child of patch.childrenOf(change)) {
    const name = patch.nameOf(child).toString('latin1')
    if (patch.typeOf(child) === 'null') members.delete(name)
    else
      members.set(
        name,
        Buffer.concat([
          patch.nameOf(child),
          COLON,
          applyMergePatch(patch, child, document, targets.get(name)),
        ]),
      )
  }
  return joinWithCommas('{', [...members.values()], '}')
}
