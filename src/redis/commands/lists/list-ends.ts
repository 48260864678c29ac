/**
 * Pops elements from one end of a list, for LPOP, LMPOP, BLPOP and similar commands. Writes the reply first, then
 * applies the change, emits events and records the pop for replication, unless the request is replicated verbatim
 * (`effect` is 'self').
 */
import { ListCursor, listDrop, listLength } from '../../../store/lists/list.ts'
import { reusable } from '../../../store/reusable.ts'
import { type Call, NOTIFY_LIST } from '../call.ts'

const cursor = reusable(new ListCursor())

/** Writes `count` (1..length) elements of the list at argument i to the reply, outermost first, and removes them. */
export function takeFromEnd(call: Call, ref: number, i: number, atHead: boolean, count: number): void {
  const reply = call.reply
  cursor.seek(call.space, ref, atHead ? 0 : listLength(call.space, ref) - 1)
  for (let remaining = count; remaining > 0; remaining--) {
    reply.bulk(cursor.buffer, cursor.start, cursor.end)
    if (atHead) cursor.next()
    else cursor.previous()
  }
  cursor.release()
  dropFromEnd(call, ref, i, atHead, count)
}

/** Removes `count` (1..length) elements, and deletes the key if the list becomes empty. */
export function dropFromEnd(call: Call, ref: number, i: number, atHead: boolean, count: number): void {
  const space = call.space
  call.notify(NOTIFY_LIST, atHead ? 'lpop' : 'rpop', i)
  if (count >= listLength(space, ref)) return call.removeEntry(ref, i)
  space.changed(listDrop(space, ref, atHead, count))
  if (call.spec.effect === 'self' || !call.effects.isOn) return
  const command = atHead ? 'LPOP' : 'RPOP'
  if (count === 1) call.effects.run(call.database, command, call.args, i)
  else call.effects.run(call.database, command, call.args, i, String(count))
}
