/**
 * Operations shared by hash and set commands: removal by name, scanning and random sampling. The storage format is in
 * store/collections/elements.ts.
 */
import {
  countElements,
  type ElementVisitor,
  eachElement,
  eachElementAt,
  hasNoElements,
  removeElement,
  visitElement,
} from '../../store/collections/elements.ts'
import { tableOf } from '../../store/collections/large-table.ts'
import { chooseElements, chooseIndexes } from '../../store/collections/random-choice.ts'
import { TYPE_HASH } from '../../store/entry.ts'
import { type Call, NOTIFY_GENERIC, WRONG_TYPE_REF } from './call.ts'
import { ElementScan } from './element-scan.ts'

const scan = new ElementScan()

/** HDEL and SREM: removes the given elements, and deletes the key if it becomes empty. */
export function removeElements(call: Call, type: number, eventClass: number, event: string): void {
  const { args, space, reply } = call
  let ref = call.findTypedForWrite(1, type)
  if (ref === WRONG_TYPE_REF) return
  let removed = 0
  let isEmpty = false
  for (let i = 2; ref !== 0 && i < args.count && !isEmpty; i++) {
    const after = removeElement(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
    if (after === 0) continue
    ref = after
    removed++
    isEmpty = hasNoElements(space, ref)
  }
  if (removed > 0) {
    if (isEmpty) space.remove(ref)
    else if (type === TYPE_HASH) call.fieldsChanged(ref, 2, 1)
    else space.changed(ref)
    call.notify(eventClass, event, 1)
    if (isEmpty) call.notify(NOTIFY_GENERIC, 'del', 1)
  }
  reply.integer(removed)
}

/** HSCAN and SSCAN: returns a small collection in full and a large one in batches. */
export function scanElements(call: Call, type: number): void {
  const { space, reply } = call
  const ref = scan.open(call, type)
  if (ref === 0) return
  const withValues = type === TYPE_HASH && !scan.hasFlag
  const visit: ElementVisitor = (bytes, start, end, valueStart, valueEnd) => {
    if (!scan.matchesPattern(call, bytes, start, end)) return
    reply.bulk(bytes, start, end)
    if (withValues) reply.bulk(bytes, valueStart, valueEnd)
    scan.addCount(withValues ? 2 : 1)
  }
  if (space.entries.isLarge(ref)) {
    const elements: number[] = []
    scan.begin(call, tableOf(space, ref).walk(scan.fromHash, scan.count, elements))
    for (const element of elements) visitElement(space, ref, element, visit)
  } else {
    scan.begin(call, 0)
    eachElement(space, ref, visit)
  }
  scan.end(call)
}

/** Visits `count` distinct random elements. The collection must hold more than `count`. */
export function eachRandomElement(call: Call, ref: number, count: number, visit: ElementVisitor): void {
  const { space, node } = call
  const random = (): number => node.ports.random32()
  if (space.entries.isLarge(ref)) {
    for (const element of chooseElements(random, tableOf(space, ref), count))
      visitElement(space, ref, element, visit)
  } else eachElementAt(space, ref, chooseIndexes(random, countElements(space, ref), count), visit)
}
