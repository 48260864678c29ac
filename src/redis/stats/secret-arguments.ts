/** MONITOR and SLOWLOG replace the arguments that are credentials with '(redacted)', as Redis does. */
import type { Args } from '../../../resp/index.ts'

export const REDACTED = '(redacted)'

/** The part of a command's definition that identifies credentials. */
export interface SecretArguments {
  /** Whether argument `i` must be hidden. It is not asked about the command's name. */
  readonly isSecret?: ((args: Args, i: number) => boolean) | undefined
}

export function isSecretArgument({ isSecret }: SecretArguments, args: Args, i: number): boolean {
  return i > 0 && isSecret?.(args, i) === true
}
