/**
 * The confirmation dialog of a management request. An admin token entered here is sent once and not stored.
 */
import { hasToken, request } from './api.js'
import { byId, onSubmit, setText } from './dom.js'
import { sentence, time } from './format.js'

/** `name` is the id of the dialog, the prefix of its elements' ids, and the route. Returns a function that opens it. */
export function adminDialog(name, bodyOf) {
  const dialog = byId(name)
  const form = byId(`${name}-form`)
  const error = byId(`${name}-error`)
  const tokenField = byId(`${name}-token`)
  const token = tokenField.querySelector('input')
  let isPending = false

  onSubmit(form.id, async () => {
    if (isPending) return
    isPending = true
    try {
      const { message } = await request(`cluster/${name}`, { body: bodyOf(), token: token.value.trim() })
      setText(byId(`${name}-result`), `${time(Date.now())}: ${sentence(message)}`)
      dialog.close()
    } catch ({ status, message }) {
      const needsToken = status === 401 || status === 403
      setText(
        error,
        needsToken ? 'This needs the admin token or the password of the node.' : sentence(message),
      )
      if (needsToken) token.focus()
    }
    token.value = ''
    isPending = false
  })
  byId(`${name}-cancel`).addEventListener('click', () => dialog.close())
  dialog.addEventListener('close', () => form.reset())

  return () => {
    setText(error, '')
    // The page works without a token only if the node has none.
    tokenField.hidden = !hasToken()
    dialog.showModal()
  }
}
