/**
 * The inputs and results of CLI commands. Directives are resolved as for `hypercache start`, so the port and token
 * can come from a node's config file or environment.
 */
import { type Config, loadConfig, type Sources } from '../../config/index.ts'
import type { Output } from '../../runtime/log/terminal.ts'
import type { CommandArguments } from './cli-command.ts'
import { EXIT, Failure, type NodeApi } from './node-api.ts'

/** A command's environment and output streams. Results go to `out`, progress and errors to `err`. */
export interface Terminal extends Pick<Sources, 'environment' | 'readFile'> {
  readonly out: Output
  readonly err: Output
}

export interface CommandContext extends Pick<CommandArguments, 'operand' | 'flags'> {
  readonly config: Config
  readonly terminal: Terminal
}

/** The context of a command that uses the management API. */
export interface Invocation extends CommandContext {
  readonly api: NodeApi
}

/** Printed as JSON or as text. */
export interface Result {
  readonly json: object
  readonly text: string
  readonly isOk: boolean
}

export function loadContext(
  { configArgs, flags, operand }: CommandArguments,
  terminal: Terminal,
): CommandContext {
  const { config, errors } = loadConfig({ ...terminal, argv: configArgs, isClient: true })
  if (errors.length > 0) throw new Failure(errors.join('; '), EXIT.usage)
  return { config, terminal, operand, flags }
}
