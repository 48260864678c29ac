/** Main [Adapter]: keeps the page connected. It is live, or asks for a token, or has lost its node and tries again. */
import { followOverviews, hasToken, keepToken } from './api.js'
import { byId, make, onSubmit, setText } from './dom.js'
import { hostnameOf, sentence, time } from './format.js'
import { lookUp } from './lookup.js'
import { showOverview } from './overview.js'

const RETRY_MS = 1000
const TITLE = document.title

let connection
let retry
let latest

function showConnection(tone, text, titleWord) {
  byId('connection').dataset.tone = tone
  setText(byId('connection'), text)
  document.title = `${titleWord} · ${TITLE}`
}

function showLive(overview) {
  const wasSigningIn = !byId('sign-in').hidden
  latest = overview
  byId('sign-in').hidden = byId('lost').hidden = true
  byId('sign-out').hidden = !hasToken()
  byId('mesh').hidden = false
  byId('mesh').classList.remove('stale')
  showConnection(
    'good',
    `Live from ${overview.nodes.find(({ isSelf }) => isSelf)?.name ?? location.host}`,
    overview.state,
  )
  showOverview(overview)
  if (wasSigningIn) byId('nodes-title').focus({ preventScroll: true })
}

function showSignIn() {
  showConnection('', 'Not signed in', 'sign in')
  setText(byId('sign-in-error'), hasToken() ? 'The node does not accept this token.' : '')
  keepToken('')
  byId('drain').close()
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
    latest?.nodes.filter((node) => !node.isSelf && node.figures && (node.httpPort || node.httpsPort)) ?? []
  byId('lost').replaceChildren(
    make(
      'b',
      {},
      error?.status ? `The node says: ${sentence(error.message)}` : 'The connection to the node is lost.',
    ),
    ' The page keeps trying.',
    latest ? ` What you see is from ${time(latest.atMs)}.` : '',
    others.length > 0 ? ' Or open another node:' : '',
    ...others.slice(0, 3).map(linkTo),
  )
  byId('lost').hidden = false
  byId('mesh').classList.add('stale')
}

async function connect() {
  clearTimeout(retry)
  connection?.abort()
  const own = new AbortController()
  connection = own
  // A hidden tab should cost the mesh nothing, and a browser has only six connections to a host for all its tabs.
  if (document.hidden) return showConnection('', 'Paused', 'paused')
  const error = await followOverviews(own, showLive).catch((error) => error)
  if (connection !== own) return
  if (error?.status === 401) return showSignIn()
  showLost(error)
  retry = setTimeout(connect, RETRY_MS)
}

onSubmit('lookup', () => lookUp(byId('key').value))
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
connect()
