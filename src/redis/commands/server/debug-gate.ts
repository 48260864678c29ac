/**
 * Enforces enable-debug-command, which allows debug commands for no clients, local clients or all clients. The error
 * message matches Redis.
 */
import type { Call } from '../call.ts'
import { isLocalSession } from './local-session.ts'

export function isDebugAllowed({ node, session }: Call): boolean {
  const allowed = node.config.text('enable-debug-command')
  return allowed === 'yes' || (allowed === 'local' && isLocalSession(session))
}

export function debugDisabledError(command: string): string {
  return (
    `ERR ${command} command not allowed. If the enable-debug-command option is set to "local", you can run it from a ` +
    'local connection, otherwise you need to set this option in the configuration file, and then restart the server.'
  )
}
