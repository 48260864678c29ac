/** API [Adapter]: requests to the node that served the page. Paths are relative, so the page also works below a path of a proxy. */
const TOKEN_ITEM = 'hypercache-token'
const ANSWER_MS = 15_000
/** The node sends an overview each second. A frozen node or a cut cable closes no connection. */
const SILENCE_MS = 6000
const ANSWER_LENGTH_MAX = 1_000_000

/** A browser that blocks cookies has no storage. The token then lasts until the page is reloaded. */
function storage() {
  try {
    return sessionStorage
  } catch {
    return undefined
  }
}

let ownToken = storage()?.getItem(TOKEN_ITEM) ?? ''

export const hasToken = () => ownToken !== ''

export function keepToken(token) {
  ownToken = token
  storage()?.setItem(TOKEN_ITEM, token)
}

/** Yields the answer in pieces of text. If the node refuses, the error has its `status`. */
async function* read(path, { body, token, headers, signal }) {
  const tokenBytes = String.fromCharCode(...new TextEncoder().encode(token || ownToken))
  const response = await fetch(path, {
    method: body ? 'POST' : 'GET',
    body: JSON.stringify(body),
    headers: {
      ...headers,
      ...(body && { 'content-type': 'application/json' }),
      // Also without a token: no page of another origin can send this header.
      authorization: `Bearer ${tokenBytes}`,
    },
    cache: 'no-store',
    signal,
  }).catch(() => Promise.reject(new Error('The node does not answer')))
  if (!response.ok) {
    const { error = `HTTP status ${response.status}` } = await response.json().catch(() => ({}))
    throw Object.assign(new Error(error), { status: response.status })
  }
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  try {
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) yield piece.value
  } finally {
    await reader.cancel()
  }
}

export async function request(path, options) {
  let text = ''
  for await (const piece of read(path, { ...options, signal: AbortSignal.timeout(ANSWER_MS) })) {
    text += piece
    if (text.length > ANSWER_LENGTH_MAX) throw new Error('The value is too large for a preview')
  }
  return JSON.parse(text)
}

/** Reads server-sent events until they end. EventSource would need the token in the URL, and hides why it has failed. */
export async function followOverviews(controller, onOverview) {
  const watch = () => setTimeout(() => controller.abort(), SILENCE_MS)
  let timer = watch()
  let rest = ''
  try {
    for await (const piece of read('cluster/events', { signal: controller.signal })) {
      const events = (rest + piece).split('\n\n')
      rest = events.pop()
      const latest = events.findLast((event) => /(?:^|\n)event: ?overview\n/.test(event))
      if (latest === undefined) continue
      clearTimeout(timer)
      timer = watch()
      onOverview(JSON.parse(/\ndata:([^\n]*)/.exec(latest)[1]))
    }
  } finally {
    clearTimeout(timer)
  }
}
