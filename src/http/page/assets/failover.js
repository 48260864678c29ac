/** The button and dialog that move the primary role in single-primary mode. */
import { adminDialog } from './admin-dialog.js'
import { byId, make } from './dom.js'

let replicas = []
const open = adminDialog('failover', () => ({ node: byId('failover-node').value }))

export function showFailover({ nodes, placement }) {
  replicas = nodes.filter(({ role }) => role === 'replica')
  byId('failover-open').hidden = placement.phase !== 'single-primary' || replicas.length === 0
}

byId('failover-open').addEventListener('click', () => {
  const options = replicas.map(({ id, name, state }) =>
    make('option', { value: id }, state === 'serving' ? name : `${name} (${state})`),
  )
  byId('failover-node').replaceChildren(...options)
  open()
})
