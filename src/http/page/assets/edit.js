/**
 * The dialog for all key edits. If the node refuses a change, it stays open and shows the error.
 */
import { editable } from './bytes.js'
import { byId, make, onSubmit, setText } from './dom.js'
import { sentence } from './format.js'

let submit
let isPending = false

/** `fields` maps each label to its current bytes. `change` receives the new bytes in the same order. */
export function openEditor({ title, text = '', fields = {}, action = 'Save', isDanger = false, change }) {
  const inputs = Object.entries(fields).map(([label, raw], at) => {
    const { text, parse, isEscaped } = editable(raw)
    const rows = Math.min(12, Math.max(text.split('\n').length, Math.ceil(text.length / 50)))
    const input = make('textarea', { id: `edit-${at}`, value: text, rows, spellcheck: false })
    const note = isEscaped ? ' (bytes are written as \\xff)' : ''
    return { input, parse, label: make('label', { htmlFor: input.id }, label + note) }
  })
  setText(byId('edit-title'), title)
  setText(byId('edit-text'), text)
  setText(byId('edit-error'), '')
  setText(byId('edit-confirm'), action)
  byId('edit-confirm').className = isDanger ? 'danger' : 'primary'
  byId('edit-fields').replaceChildren(...inputs.flatMap(({ input, label }) => [label, input]))
  submit = () => change(...inputs.map(({ input, parse }) => parse(input.value)))
  byId('edit').showModal()
}

onSubmit('edit-form', async () => {
  if (isPending) return
  isPending = true
  try {
    await submit()
    byId('edit').close()
  } catch ({ message }) {
    setText(byId('edit-error'), sentence(message))
  }
  isPending = false
})
byId('edit-cancel').addEventListener('click', () => byId('edit').close())
