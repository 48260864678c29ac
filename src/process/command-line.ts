/**
 * Dispatches all `hypercache` subcommands except `start`, such as starting a local mesh, querying a running mesh,
 * generating a secret and printing help.
 */

import { ReplyError } from '../../resp/index.ts'
import { containerNotice } from '../config/container-memory.ts'
import { EDGE_USER } from '../config/secret-lines.ts'
import { xxhashReady } from '../store/xxhash.ts'
import { edgeKeyLine, meshSecret } from '../transport/secret.ts'
import { hideSecrets, printLine, printVersion, readArguments, readFile, reportErrors } from './arguments.ts'
import { checkDisk } from './check-disk.ts'
import {
  COMMANDS,
  type CommandName,
  commandNamed,
  commandsHelp,
  helpOf,
  isOperatorCommand,
  type OperatorCommand,
} from './command-table.ts'
import { MESH_HELP, OWN_FLAGS, planLocalMesh, readyText } from './local-mesh.ts'
import { localHostOf } from './operator/invocation.ts'
import { runOperatorCommand } from './operator/operator-commands.ts'
import { supervise } from './supervise.ts'
import { generateSecret } from './system.ts'
import { connectToNode } from './tls-client.ts'
import { runTransfer } from './transfer/transfer-commands.ts'

/** `start` is a separate bundle, which main.ts runs. */
const RUNNERS: Readonly<
  Record<
    Exclude<CommandName, 'start' | 'import' | 'export' | OperatorCommand>,
    (argv: readonly string[]) => unknown
  >
> = {
  mesh: startMesh,
  check: checkDisk,
  ping,
  secret,
  version: printVersion,
  help: () => printLine(commandsHelp()),
}

export async function runCommand([command = 'mesh', ...rest]: readonly string[]): Promise<void> {
  hideSecrets()
  await xxhashReady
  const name = commandNamed(command)
  if (name === undefined && command.startsWith('--')) return startMesh([command, ...rest])
  if (name === undefined || name === 'start')
    return reportErrors([`unknown command '${command.slice(0, 64)}': hypercache --help lists the commands`])
  if (isOperatorCommand(name)) return runOnMesh(name, rest)
  if (name === 'import' || name === 'export') return transfer(name, rest)
  // `mesh` has its own, longer help text.
  if (name !== 'mesh' && COMMANDS.help.aliases.some((flag) => rest.includes(flag)))
    return printLine(helpOf(name))
  await RUNNERS[name](rest)
}

async function runOnMesh(name: OperatorCommand, argv: readonly string[]): Promise<void> {
  const { env: environment, stderr: err, stdout: out } = process
  // EPIPE only means that the reader has exited, as in `hypercache status --watch | head`.
  out.on('error', ({ code }: NodeJS.ErrnoException) => process.exit(code === 'EPIPE' ? 0 : 1))
  process.exitCode = await runOperatorCommand(name, argv, { environment, readFile, out, err })
}

/** Exits explicitly, because a live import may still be listening on stdin. */
async function transfer(name: 'import' | 'export', argv: readonly string[]): Promise<void> {
  const { env: environment, stderr: err, stdout: out } = process
  const exitCode = await runTransfer(name, argv, { environment, readFile, out, err })
  out.write('', () => process.exit(exitCode))
}

/** `hypercache mesh`: runs several nodes on this machine, one process each. */
async function startMesh(argv: readonly string[]): Promise<void> {
  const loaded = readArguments(argv, MESH_HELP.trimEnd(), OWN_FLAGS)
  if (loaded === undefined) return
  const { nodes, environment, errors } = planLocalMesh(argv, loaded, process.stdout.isTTY === true)
  if (errors.length > 0) return reportErrors(errors)
  if (loaded.containerBytes !== undefined)
    printLine(`hypercache: ${containerNotice(loaded.containerBytes, nodes.length)}`)
  Object.assign(process.env, environment)
  process.exit(await supervise(nodes, loaded.config, readyText(nodes, loaded.config)))
}

function secret(argv: readonly string[]): void {
  if (argv.length === 0) return printLine(generateSecret())
  const loaded = readArguments(argv, undefined, ['edge'])
  if (loaded === undefined) return
  const user = loaded.own.get('edge') ?? ''
  if (!EDGE_USER.test(user))
    return reportErrors(['--edge: specify an ACL user, with 1 to 64 printable characters and no space'])
  const key = loaded.config.text('mesh-secret') === '' ? undefined : meshSecret(loaded.config).keys.first
  if (key === undefined || key.edgeUser !== undefined)
    return reportErrors([
      'an edge key is derived from the mesh-secret: pass --config, --mesh-secret-file or HYPERCACHE_MESH_SECRET',
    ])
  printLine(edgeKeyLine(key, user))
}

async function ping(argv: readonly string[]): Promise<void> {
  const loaded = readArguments(argv)
  if (loaded === undefined) return
  const { config } = loaded
  const port = config.number('port') || config.number('tls-port')
  const client = await connectToNode(config, localHostOf(config), port, 2000)
  const reply = await client.call('PING')
  await client.close()
  if (reply instanceof ReplyError) throw reply
  printLine(String(reply))
}
