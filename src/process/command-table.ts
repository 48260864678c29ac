/**
 * Defines the `hypercache` subcommands. Help text is generated from these definitions, and a test checks the
 * documentation against them.
 */
export interface CliCommandSpec {
  /** The positional argument, in brackets if optional. */
  readonly operand?: string
  readonly summary: string
  readonly aliases?: readonly string[]
  /** Maps each flag's usage string to its description. A flag takes a value if its usage string includes one. */
  readonly flags?: Readonly<Record<string, string>>
}

/** Commands that talk to a running mesh (operator/). */
const OPERATOR_COMMANDS = {
  status: {
    summary: 'Show the state and stats of all nodes',
    flags: { '--watch': 'Refresh every second' },
  },
  members: { summary: 'List the nodes with their addresses and ids' },
  top: {
    summary: 'Show the hot keys, the largest keys, and the memory of each prefix',
    flags: { '--watch': 'Keep sampling and refreshing' },
  },
  explain: {
    operand: 'KEY',
    summary: 'Show the owners of a key, and the version that each has',
    flags: { '--database NUMBER': 'As in SELECT [0]' },
  },
  repair: {
    summary: 'Compare the copies of all keys now, and repair differences',
    flags: {
      '--slot NUMBER': 'Only the keys of this slot',
      '--deep': 'Also compare the values, and replace copies that a majority outvotes',
    },
  },
  drain: {
    operand: 'NODE',
    summary: "Hand over a node's keys and stop it",
    flags: {
      '--force': 'Proceed even if keys may be lost',
      '--handover-timeout SECONDS': 'Stop after this time, even with keys left [600]',
      '--keep-running': 'Leave the mesh but do not stop, so that no supervisor restarts the node',
    },
  },
  forget: {
    operand: 'NODE',
    summary: 'Continue without a node that will not return',
    flags: { '--dry-run': 'Only report what may be lost' },
  },
  dissolve: { operand: 'MESH', summary: 'Make one of two meshes drop its keys and join the other' },
  'replication-factor': { operand: 'NUMBER', summary: 'Change how many copies each key has' },
  placement: {
    operand: '[auto|together|spread]',
    summary: 'Show whether one node is the primary of all keys, or switch',
    flags: {
      '--force': 'Switch to sharded mode even if clients have sent requests that need a single primary',
    },
  },
  doctor: {
    summary: 'Check keys, memory, disks, ports, UDP, clocks, versions, settings, secrets, TLS',
    flags: { '--before-start': 'Check whether a node could start here, without contacting any' },
  },
} as const satisfies Record<string, CliCommandSpec>

const OPERATOR_FLAGS = {
  '--json': 'Print the result as JSON, on one line',
  '--host HOST': 'The node to query [this machine]',
  '--port PORT': 'Its client port [6379]; its HTTP port is 2000 higher',
  '--http-port PORT': 'Its HTTP port, if not the default',
  '--tls-port PORT': 'Its port with TLS: use HTTPS, which is 2000 higher',
  '--tls-ca-cert-file FILE': 'The CA of the nodes; also --tls-cert-file, --tls-key-file',
  '--url URL': 'Connect only to this address, such as a proxy with TLS',
  '--config FILE': "Read the ports and the token from a node's config file",
  '--http-admin-token TOKEN': 'Safer: the variable HYPERCACHE_HTTP_ADMIN_TOKEN',
  '--http-read-token TOKEN': 'Enough for status, members and explain',
}

const TRANSFER_FLAGS = {
  '--host HOST': 'A node of the mesh [this machine]',
  '--port PORT': 'Its client port [6379]',
  '--tls-port PORT': 'Its port with TLS; also --tls-ca-cert-file, --tls-cert-file, --tls-key-file',
  '--config FILE': "Read the port and the password from a node's config file",
}

const AS_USER = { '--as USER': 'An ACL user. The variable REDISCLI_AUTH has the password' }

export const COMMANDS = {
  mesh: { summary: 'Start a mesh of several nodes on this machine (the default command)' },
  start: { operand: '[FILE]', summary: 'Start one node' },
  ...OPERATOR_COMMANDS,
  import: {
    operand: 'FILE|URL',
    summary: 'Copy an RDB file, or follow a running Redis (redis://HOST:PORT) until cutover',
    flags: {
      '--switch': 'Cut over as soon as the mesh is in sync, without waiting for Enter',
      '--scan': 'Read the source with SCAN instead of replicating from it',
      '--skip': 'Skip the keys that the mesh cannot hold',
      '--force': 'Copy a file into a mesh that has keys',
      ...AS_USER,
    },
  },
  export: {
    operand: 'FILE',
    summary: 'Write a point-in-time snapshot to an RDB file',
    flags: {
      '--valkey': 'Write field expiry in the format of Valkey 9 instead of Redis 7.4',
      ...AS_USER,
    },
  },
  check: {
    operand: 'PATH',
    summary: 'Verify the files in the dir of a node, without starting it',
    flags: { '--fix': 'Truncate a corrupt log before the corruption, discarding later writes' },
  },
  ping: {
    summary: 'Send PING to a node on this machine',
    flags: {
      '--port PORT': 'Its client port [6379]',
      '--config FILE': "Read the port and the password from a node's config file",
    },
  },
  secret: {
    summary: 'Print a random secret or token, or the key of an edge node',
    flags: {
      '--edge USER': 'Print the edge key of this ACL user, derived from the first mesh-secret',
      '--config FILE': "Read mesh-secret and mesh-name from a data node's config file",
    },
  },
  version: { summary: 'Print the version', aliases: ['--version', '-v'] },
  help: { summary: 'Print this list', aliases: ['--help', '-h'] },
} as const satisfies Record<string, CliCommandSpec>

export type CommandName = keyof typeof COMMANDS
export type OperatorCommand = keyof typeof OPERATOR_COMMANDS

export function isOperatorCommand(name: CommandName): name is OperatorCommand {
  return name in OPERATOR_COMMANDS
}

function commandSpecs(): [CommandName, CliCommandSpec][] {
  return Object.entries(COMMANDS) as [CommandName, CliCommandSpec][]
}

export function commandNamed(arg: string): CommandName | undefined {
  return commandSpecs().find(([name, { aliases }]) => name === arg || aliases?.includes(arg))?.[0]
}

export function commandsHelp(): string {
  return [
    'Usage: hypercache COMMAND [flags]',
    '',
    ...helpLines(commandSpecs().map(([name, { summary }]) => [usageOf(name), summary])),
    '',
    'hypercache COMMAND --help shows the flags of a command; hypercache start --help shows all directives.',
  ].join('\n')
}

export function usageOf(name: CommandName): string {
  const { operand }: CliCommandSpec = COMMANDS[name]
  return operand === undefined ? `hypercache ${name}` : `hypercache ${name} ${operand}`
}

/** `shared` lists common flags to show in addition to the command's own. */
export function helpOf(name: CommandName, shared: CliCommandSpec['flags'] = {}): string {
  const { flags, summary }: CliCommandSpec = COMMANDS[name]
  const lines = helpLines(Object.entries({ ...flags, ...shared }))
  const usage = `Usage: ${usageOf(name)}${lines.length > 0 ? ' [flags]' : ''}`
  return [usage, '', `${summary}.`, '', ...lines].join('\n').trimEnd()
}

export function operatorHelp(name: OperatorCommand): string {
  return [
    helpOf(name, OPERATOR_FLAGS),
    '',
    'Exit code 0: success; 1: problem in the mesh; 2: invalid arguments; 3: no access to the node.',
  ].join('\n')
}

export function transferHelp(name: 'import' | 'export'): string {
  return helpOf(name, TRANSFER_FLAGS)
}

/** Two aligned columns. */
function helpLines(entries: readonly (readonly [usage: string, description: string])[]): string[] {
  const width = Math.max(...entries.map(([usage]) => usage.length))
  return entries.map(([usage, description]) => `  ${usage.padEnd(width)}  ${description}`)
}
