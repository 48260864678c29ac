/**
 * Entry point of the web page. Switches between views and manages the connection, which is live, waiting for sign-in,
 * or reconnecting.
 */
import { followOverviews, hasToken, keepToken, request } from './api.js'
import * as consoleView from './console.js'
import { byId, make, onSubmit, setText } from './dom.js'
import { hostnameOf, sentence, time } from './format.js'
import * as keys from './keys.js'
import { showOverview } from './overview.js'
import * as slowLog from './slow-log.js'
import * as top from './top.js'
import * as totals from './totals.js'

const RETRY_MS = 1000
const REFRESH_MS = 2000
const TITLE = document.title
/**
 * Keyed by URL fragment. Only the visible view sends requests: once if it has `onShown`, periodically if it has
 * `refresh`.
 */
const VIEWS = { overview: totals, keys, top, 'slow-log': slowLog, console: consoleView }

let connection
let retry
let latest
let viewTimer
let viewGeneration = 0

function showView() {
  const id = Object.hasOwn(VIEWS, location.hash.slice(1)) ? location.hash.slice(1) : 'overview'
  for (const link of document.querySelectorAll('nav a')) {
    link.ariaCurrent = link.hash === `#${id}` ? 'page' : null
    byId(`${link.hash.slice(1)}-view`).hidden = link.hash !== `#${id}`
  }
  setText(byId('view-error'), '')
  updateView(VIEWS[id])
}

async function updateView(view) {
  clearTimeout(viewTimer)
  const generation = ++viewGeneration
  if (document.hidden || byId('mesh').hidden) return
  const error = await Promise.resolve((view.refresh ?? view.onShown)()).catch((error) => error)
  if (generation !== viewGeneration) return
  // A lost connection has a banner of its own.
  setText(byId('view-error'), error && byId('lost').hidden ? sentence(error.message) : '')
  // Repeating a denied request would flood the ACL log.
  const isRefused = error?.status === 403 || error?.message.startsWith('NOPERM')
  if (view.refresh && !isRefused) viewTimer = setTimeout(updateView, REFRESH_MS, view)
}

function showViews() {
  const isFirst = byId('mesh').hidden
  byId('sign-in').hidden = byId('lost').hidden = true
  byId('sign-out').hidden = !hasToken()
  byId('mesh').hidden = false
  byId('mesh').classList.remove('stale')
  if (isFirst) showView()
}

/** For a user who is denied the overview but may still have access to some keys. */
function showWithoutOverview({ message }) {
  if (location.hash === '') location.hash = 'keys'
  showViews()
  showConnection('good', 'Signed in', 'signed in')
  byId('summary').dataset.tone = ''
  setText(byId('summary'), `The state of the mesh is hidden. ${sentence(message)}`)
}

function showConnection(tone, text, titleWord) {
  byId('connection').dataset.tone = tone
  setText(byId('connection'), text)
  document.title = `${titleWord} · ${TITLE}`
}

function showLive(overview) {
  const wasSigningIn = !byId('sign-in').hidden
  latest = overview
  showViews()
  showConnection(
    'good',
    `Live from ${overview.nodes.find(({ isSelf }) => isSelf)?.name ?? location.host}`,
    overview.state,
  )
  showOverview(overview)
  keys.onOverview(overview)
  if (wasSigningIn) document.querySelector('nav [aria-current]').focus()
}

function showSignIn() {
  showConnection('', 'Not signed in', 'sign in')
  setText(byId('sign-in-error'), hasToken() ? 'The node does not accept this token.' : '')
  keepToken('')
  for (const dialog of document.querySelectorAll('dialog')) dialog.close()
  byId('mesh').hidden = byId('lost').hidden = byId('sign-out').hidden = true
  byId('sign-in').hidden = false
  byId('token').focus()
}

function linkTo({ name, host, httpPort, httpsPort }) {
  const isTls = httpsPort > 0 && (location.protocol === 'https:' || httpPort === 0)
  const href = isTls ? `https://${hostnameOf(host)}:${httpsPort}/` : `http://${hostnameOf(host)}:${httpPort}/`
  return make('a', { href }, name)
}

function showLost(error) {
  showConnection('bad', 'Not connected', 'not connected')
  if (!byId('lost').hidden) return
  const others =
    latest?.nodes.filter((node) => !node.isSelf && node.stats && (node.httpPort || node.httpsPort)) ?? []
  byId('lost').replaceChildren(
    make(
      'b',
      {},
      error?.status ? `The node reports: ${sentence(error.message)}` : 'The connection to the node is lost.',
    ),
    ' Retrying.',
    latest ? ` Showing data from ${time(latest.atMs)}.` : '',
    others.length > 0 ? ' Or open another node:' : '',
    ...others.slice(0, 3).map(linkTo),
  )
  byId('lost').hidden = false
  byId('mesh').classList.add('stale')
}

/** The views must know the user's databases before they send their first command. */
async function follow(controller) {
  const { databases } = await request('internal/databases')
  if (connection !== controller) return
  if (databases.length > 0) for (const view of Object.values(VIEWS)) view.onDatabases?.(databases)
  await followOverviews(controller, showLive)
}

async function connect() {
  clearTimeout(retry)
  connection?.abort()
  const controller = new AbortController()
  connection = controller
  // A hidden tab should cost the mesh nothing, and a browser has only six connections to a host for all its tabs.
  if (document.hidden) return showConnection('', 'Paused', 'paused')
  const error = await follow(controller).catch((error) => error)
  if (connection !== controller) return
  if (error?.status === 401) return showSignIn()
  if (error?.status === 403 && hasToken()) return showWithoutOverview(error)
  showLost(error)
  retry = setTimeout(connect, RETRY_MS)
}

onSubmit('sign-in', () => {
  keepToken(byId('token').value.trim())
  byId('sign-in').reset()
  connect()
})
byId('sign-out').addEventListener('click', () => {
  keepToken('')
  location.reload()
})
document.addEventListener('visibilitychange', connect)
document.addEventListener('visibilitychange', showView)
addEventListener('hashchange', showView)
connect()
