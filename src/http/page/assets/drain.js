/**
 * The confirmation dialog for draining a node. An admin token entered here is sent once and not stored.
 */
import { hasToken, request } from './api.js'
import { byId, onSubmit, setText } from './dom.js'
import { sentence, time } from './format.js'

let chosen
let isPending = false

export function confirmDrain(node) {
  chosen = node
  setText(byId('drain-name'), node.name)
  setText(byId('drain-error'), '')
  byId('drain-self').hidden = !node.isSelf
  // The page works without a token only if the node has none.
  byId('drain-token').hidden = !hasToken()
  byId('drain').showModal()
}

onSubmit('drain-form', async () => {
  if (isPending) return
  isPending = true
  try {
    const { message } = await request('cluster/drain', {
      body: { node: chosen.id },
      token: byId('admin-token').value.trim(),
    })
    setText(byId('drain-result'), `${time(Date.now())}: ${sentence(message)}`)
    byId('drain').close()
  } catch ({ status, message }) {
    const needsToken = status === 401 || status === 403
    setText(
      byId('drain-error'),
      needsToken ? 'This needs the admin token or the password of the node.' : sentence(message),
    )
    if (needsToken) byId('admin-token').focus()
  }
  byId('drain-form').reset()
  isPending = false
})
byId('drain-cancel').addEventListener('click', () => byId('drain').close())
byId('drain').addEventListener('close', () => byId('drain-form').reset())
