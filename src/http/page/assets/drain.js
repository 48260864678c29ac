/**
 * The confirmation dialog for draining a node.
 */
import { adminDialog } from './admin-dialog.js'
import { byId, setText } from './dom.js'

let chosen
const open = adminDialog('drain', () => ({ node: chosen.id }))

export function confirmDrain(node) {
  chosen = node
  setText(byId('drain-name'), node.name)
  byId('drain-self').hidden = !node.isSelf
  open()
}
