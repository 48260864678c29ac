/**
 * Detects that the `npm start` which launched this process has exited.
 *
 * npm runs a script through a shell, and forwards signals only to that shell. dash neither replaces itself with the
 * command nor passes signals on, so SIGTERM ends npm and the shell without reaching us. After SIGKILL or SIGHUP to npm,
 * even the shell remains. Node.js has no event for either case, so the caller must poll.
 */
import { readFileSync } from 'node:fs'

const INITIAL_PARENT = process.ppid

/** Looks for npm by its process title, because it may have exited before this process could record its ID. */
function hasNpmAncestor() {
  for (let pid = process.ppid; pid !== 0;) {
    const [, title, parent] = /^\d+ \((.*)\) \S (\d+)/s.exec(readFileSync(`/proc/${pid}/stat`, 'latin1'))
    if (title.startsWith('npm')) return true
    pid = Number(parent)
  }
  return false
}

/** Always false without `npm start`, so that a mesh in the background outlives the shell that started it. */
export function hasNpmExited() {
  const { npm_lifecycle_event: script, npm_config_user_agent: packageManager } = process.env
  if (script !== 'start') return false
  if (process.ppid !== INITIAL_PARENT) return true
  // Other package managers have other process titles.
  if (!packageManager?.startsWith('npm/')) return false
  try {
    return !hasNpmAncestor()
  } catch {
    // There is no /proc, or an ancestor has just exited, which the next call will see.
    return false
  }
}
