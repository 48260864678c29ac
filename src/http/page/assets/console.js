/**
 * The console view: runs commands and prints replies like redis-cli. Completion and help come from the command table.
 */
import { request, run, runAll } from './api.js'
import { readable, Status, splitArgs } from './bytes.js'
import { byId, make, onSubmit, setText } from './dom.js'
import { openEditor } from './edit.js'
import { counted, sentence } from './format.js'

const ENTRIES_MAX = 100
const LINES_MAX = 1000
const STRING_BYTES_MAX = 16_384
const MATCHES_SHOWN = 12
const CONFIRMATION_PROMPTS = {
  FLUSHALL: 'This deletes all keys of all databases, on all nodes.',
  FLUSHDB: 'This deletes all keys of this database, on all nodes.',
  SHUTDOWN: 'This stops the node that serves the page.',
  KEYS: 'Other clients are blocked until this has scanned every key. The Keys view searches without blocking.',
}

const input = byId('line')
/** Kept only in memory, because a line may contain a password. */
const history = []
let historyIndex = 0
let commands = []
let database = 0

export function onDatabases(databases) {
  if (!databases.includes(database)) select(databases[0])
}

function select(number) {
  database = number
  setText(byId('prompt'), `Command in database ${database}`)
}

export async function onShown() {
  if (commands.length === 0) ({ commands } = await request('internal/commands'))
  commands.sort((a, b) => (a.name < b.name ? -1 : 1))
  showHint()
}

const typed = () => input.value.trimStart().toUpperCase()
const matchesOf = (text) => commands.filter(({ name }) => name.startsWith(text))
const commandOf = (text) => commands.findLast(({ name }) => `${text} `.startsWith(`${name} `))
const helpOf = ({ name, summary, syntax }) => `${`${name} ${syntax}`.trim()}\n${summary}.`

function showHint() {
  const text = typed()
  const [command, names] = [commandOf(text), matchesOf(text).map(({ name }) => name)]
  const suggestions = names.slice(0, MATCHES_SHOWN).join(', ') + (names.length > MATCHES_SHOWN ? ', …' : '')
  const start = 'Tab completes a command, and the arrow keys recall earlier lines. HELP SET explains SET.'
  setText(byId('hint'), text === '' ? start : command ? helpOf(command) : suggestions)
}

/** Returns false if there is nothing to complete, in which case Tab must move the focus. */
function complete() {
  const text = typed()
  const names = matchesOf(text).map(({ name }) => `${name} `)
  if (text === '' || names.length === 0) return false
  let length = text.length
  while (length < names[0].length && names.every((name) => name[length] === names[0][length])) length++
  if (length === text.length) return false
  input.value = names[0].slice(0, length)
  return true
}

function linesOf(reply) {
  if (reply === null) return ['(nil)']
  if (reply instanceof Error) return [`(error) ${reply.message}`]
  if (reply instanceof Status) return [readable(reply)]
  if (typeof reply === 'string') {
    // Multi-line replies, such as INFO, are printed unquoted.
    const text = readable(reply.replaceAll('\r\n', '\n'), STRING_BYTES_MAX)
    return reply.includes('\n') ? text.split('\n') : [`"${text}"`]
  }
  if (!Array.isArray(reply)) return [`(integer) ${reply}`]
  if (reply.length === 0) return ['(empty array)']
  const width = `${reply.length}) `.length
  return reply.flatMap((element, at) =>
    linesOf(element).map((line, row) => (row === 0 ? `${at + 1}) ` : '').padStart(width) + line),
  )
}

async function execute(args) {
  if (args === undefined) return [new Error('A quote is not closed, or no space follows it.')]
  const name = args[0].toUpperCase()
  if (name === 'HELP' && commands.length > 0) {
    const found = matchesOf(args.slice(1).join(' ').toUpperCase())
    const exact = found.find((command) => command.name === args.slice(1).join(' ').toUpperCase())
    return [
      exact ? helpOf(exact) : `${found.map((command) => command.name).join(', ') || 'Unknown command.'}\n`,
    ]
  }
  if (name !== 'SELECT' || args.length !== 2) return runAll(database, [args])
  // REST is stateless, so SELECT is emulated by sending the database with each request.
  await run(args[1], 'PING')
  select(Number(args[1]))
  return [new Status('OK')]
}

async function send(line, args) {
  const output = make('div', { className: 'muted waiting' }, '…')
  const log = byId('replies')
  log.append(make('div', {}, make('b', {}, `> ${line}`), output))
  if (log.children.length > ENTRIES_MAX) log.firstChild.remove()
  const [reply] = await execute(args).catch(({ message }) => [new Error(sentence(message))])
  const lines = linesOf(reply)
  const rest = lines.length > LINES_MAX ? [`… and ${counted(lines.length - LINES_MAX, 'more line')}`] : []
  output.className = reply instanceof Error ? 'error' : ''
  setText(output, [...lines.slice(0, LINES_MAX), ...rest].join('\n'))
  log.scrollTop = log.scrollHeight
}

onSubmit('command', () => {
  const line = input.value.trim()
  if (line === '') return
  if (history.at(-1) !== line) history.push(line)
  historyIndex = history.length
  input.value = ''
  showHint()
  const args = splitArgs(line)
  const name = args?.[0].toUpperCase()
  if (!Object.hasOwn(CONFIRMATION_PROMPTS, name)) return send(line, args)
  openEditor({
    title: `Run ${name}?`,
    text: CONFIRMATION_PROMPTS[name],
    action: 'Run',
    isDanger: true,
    change: () => send(line, args),
  })
})
input.addEventListener('input', showHint)
input.addEventListener('keydown', (event) => {
  const step = { ArrowUp: -1, ArrowDown: 1 }[event.key]
  if (step !== undefined) {
    historyIndex = Math.max(0, Math.min(history.length, historyIndex + step))
    input.value = history[historyIndex] ?? ''
  } else if (event.key !== 'Tab' || event.shiftKey || !complete()) return
  event.preventDefault()
  showHint()
})
