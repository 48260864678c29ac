/**
 * DOM [Adapter]: changes the document. Data becomes text, never HTML. Elements and texts that are still right stay untouched, so
 * that the focus, a selection and the position of a screen reader survive an update.
 */
export const byId = (id) => document.getElementById(id)

export function make(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties)
  element.append(...children)
  return element
}

export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text
}

/** Gives each element with `data-text="name"` the text of that name. */
export function fill(root, texts) {
  for (const element of [root, ...root.querySelectorAll('[data-text]')]) {
    if (element.dataset.text) setText(element, texts[element.dataset.text] ?? '')
  }
}

/** Keeps one copy of the template in `parent` for each item. Items have unique ids. */
export function showList(parent, templateId, items, show = fill) {
  const children = new Map([...parent.children].map((child) => [child.dataset.id, child]))
  const wanted = new Set(items.map(({ id }) => id))
  for (const [id, child] of children) if (!wanted.has(id)) child.remove()
  for (const [index, item] of items.entries()) {
    const child = children.get(item.id) ?? byId(templateId).content.firstElementChild.cloneNode(true)
    child.dataset.id = item.id
    if (parent.children[index] !== child) parent.insertBefore(child, parent.children[index] ?? null)
    show(child, item)
  }
}

export function onSubmit(formId, run) {
  byId(formId).addEventListener('submit', (event) => {
    event.preventDefault()
    run()
  })
}
