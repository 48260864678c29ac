/**
 * Formats HELP subcommand replies in the Redis layout.
 */
import type { ReplyWriter } from '../../../resp/index.ts'

export function writeHelp(reply: ReplyWriter, container: string, lines: readonly string[]): void {
  reply.array(lines.length + 3)
  reply.status(`${container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`)
  for (const line of lines) reply.status(line)
  reply.status('HELP')
  reply.status('    Print this help.')
}

/** The error for an existing sub-command with a wrong number of arguments. */
export function subcommandSyntaxError(container: string, subcommand: string): string {
  return `ERR unknown subcommand or wrong number of arguments for '${subcommand.slice(0, 128)}'. Try ${container} HELP.`
}
