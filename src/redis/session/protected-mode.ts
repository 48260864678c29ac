/**
 * Protected mode: while it is enabled and the default user has no password, only clients on this machine are accepted.
 */
import { isPasswordless } from '../users/user.ts'
import type { NodeState } from './node-state.ts'

const DENIED =
  'DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the ' +
  'default user. In this mode connections are only accepted from the loopback interface. If you want to connect ' +
  'from external computers to Redis you may adopt one of the following solutions: 1) Just disable protected mode ' +
  "sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis from the " +
  'same host the server is running, however MAKE SURE Redis is not publicly accessible from internet if you do so. ' +
  'Use CONFIG REWRITE to make this change permanent. 2) Alternatively you can just disable the protected mode by ' +
  "editing the Redis configuration file, and setting the protected mode option to 'no', and then restarting the " +
  "server. 3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
  '4) Set up an authentication password for the default user. NOTE: You only need to do one of the above things in ' +
  'order for the server to start accepting connections from the outside.'

/** The error for a client on another machine, or undefined if the client is accepted. */
export function protectedModeError({ config, users }: NodeState): string | undefined {
  return config.is('protected-mode') && isPasswordless(users.default) ? DENIED : undefined
}
