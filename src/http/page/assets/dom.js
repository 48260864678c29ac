/**
 * DOM helpers. Data is always inserted as text, never as HTML. Unchanged elements are left untouched, so focus,
 * selection and screen reader position survive an update.
 */
import { sentence } from './format.js'

export const byId = (id) => document.getElementById(id)

export function make(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties)
  element.append(...children)
  return element
}

export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text
}

/** Sets the text of each element with `data-text="name"` to `texts[name]`. */
export function fill(root, texts) {
  for (const element of [root, ...root.querySelectorAll('[data-text]')]) {
    if (element.dataset.text) setText(element, texts[element.dataset.text] ?? '')
  }
}

/** Reconciles the children of `parent` with `items` by unique id. `template` is a template id or a factory function. */
export function showList(parent, template, items, show = fill) {
  const create =
    typeof template === 'function' ? template : () => byId(template).content.firstElementChild.cloneNode(true)
  const children = new Map([...parent.children].map((child) => [child.dataset.id, child]))
  const wanted = new Set(items.map(({ id }) => id))
  for (const [id, child] of children) if (!wanted.has(id)) child.remove()
  for (const [index, item] of items.entries()) {
    const child = children.get(item.id) ?? create()
    child.dataset.id = item.id
    // An element loses the focus when it is moved, so the others move instead.
    if (child.contains(document.activeElement))
      while (parent.children[index] !== child) parent.append(parent.children[index])
    else if (parent.children[index] !== child) parent.insertBefore(child, parent.children[index] ?? null)
    show(child, item)
  }
}

export const button = (text, onclick, properties) =>
  make('button', { type: 'button', onclick, ...properties }, text)
export const errorOf = ({ message }) => make('p', { className: 'error' }, sentence(message))

/**
 * Renders `rows` as a table in `parent`, or `emptyText` if there are none. `columns` maps each title to a function that
 * returns a string or a list of buttons `{ text, label, run }`. A trailing space in a title marks a numeric column.
 */
export function showTable(parent, rows, columns, emptyText) {
  const titles = Object.keys(columns)
  const cellOf = (tag) => (title) => make(tag, { className: title.endsWith(' ') ? 'number' : '' })
  if (rows.length === 0) return parent.replaceChildren(make('p', { className: 'muted' }, emptyText))
  if (parent.firstChild?.tagName !== 'TABLE') {
    const heads = titles.map((title) => Object.assign(cellOf('th')(title), { textContent: title }))
    parent.replaceChildren(make('table', {}, make('thead', {}, make('tr', {}, ...heads)), make('tbody', {})))
  }
  const createRow = () => make('tr', {}, ...titles.map(cellOf('td')))
  const items = rows.map((row, at) => ({ id: row.id ?? `${at}`, row }))
  showList(parent.querySelector('tbody'), createRow, items, ({ cells }, { row }) => {
    for (const [at, title] of titles.entries()) showCell(cells[at], columns[title](row))
  })
}

function showCell(cell, content) {
  if (!Array.isArray(content)) return setText(cell, content)
  const items = content.map((action, at) => ({ id: `${at}`, ...action }))
  showList(
    cell,
    () => button('', null, { className: 'link' }),
    items,
    (element, { label, run, text }) => {
      setText(element, text)
      Object.assign(element, { onclick: run, ariaLabel: label ?? null })
    },
  )
}

export function onSubmit(formId, run) {
  byId(formId).addEventListener('submit', (event) => {
    event.preventDefault()
    run()
  })
}
