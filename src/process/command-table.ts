/**
 * Command table [Table]: the commands of `hypercache`, one row each. The help is made from the rows, and a test holds the
 * documents against them.
 */
export interface CommandRow {
  /** The word that follows the command; in brackets if it is optional. */
  readonly operand?: string
  readonly summary: string
  readonly aliases?: readonly string[]
}

export const COMMANDS = {
  mesh: { summary: 'Start a mesh of several nodes on this machine (the default command)' },
  start: { operand: '[FILE]', summary: 'Start one node' },
  ping: { summary: 'Send PING to a node on this machine' },
  secret: { summary: 'Print a random secret or token' },
  version: { summary: 'Print the version', aliases: ['--version', '-v'] },
  help: { summary: 'Print this list', aliases: ['--help', '-h'] },
} as const satisfies Record<string, CommandRow>

export type CommandName = keyof typeof COMMANDS

function rows(): [CommandName, CommandRow][] {
  return Object.entries(COMMANDS) as [CommandName, CommandRow][]
}

export function commandNamed(word: string): CommandName | undefined {
  return rows().find(([name, { aliases }]) => name === word || aliases?.includes(word))?.[0]
}

export function commandsHelp(): string {
  return [
    'Usage: hypercache COMMAND [flags]',
    '',
    ...rows().map(([name, { operand = '', summary }]) => helpLine(`hypercache ${name} ${operand}`, summary)),
    '',
    'hypercache COMMAND --help shows the flags of a command; hypercache start --help shows all directives.',
  ].join('\n')
}

function helpLine(usage: string, meaning: string): string {
  return `  ${usage.padEnd(28)}${meaning}`
}
