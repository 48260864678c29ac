/**
 * Dispatches all `hypercache` subcommands except `start`, `edge` and `exec`, such as starting a local mesh, querying a
 * running mesh, printing help, and generating a secret or an edge key.
 */

import { CommanderError } from 'commander'
import { ReplyError } from '../../../resp/index.ts'
import { EDGE_USER } from '../../config/secret-lines.ts'
import { printable } from '../../runtime/log/terminal.ts'
import { xxhashReady } from '../../store/xxhash.ts'
import { edgeKeyLine, meshSecret } from '../../transport/secret.ts'
import { connectToNode } from '../../transport/tls-client.ts'
import {
  hideSecrets,
  printVersion,
  readArguments,
  readFile,
  readMachine,
  reportErrors,
} from '../arguments.ts'
import { OWN_FLAGS, planLocalMesh } from '../local-mesh.ts'
import { redisFilesError } from '../redis-files.ts'
import { runMesh } from '../run-mesh.ts'
import { generateSecret } from '../system.ts'
import { checkDisk } from './check-disk.ts'
import type { CommandArguments } from './cli-command.ts'
import { type CommandName, createProgram } from './command-table.ts'
import { respAddressOf } from './connection.ts'
import { type CommandContext, loadContext, type Terminal } from './invocation.ts'
import { EXIT, Failure, failureOf } from './node-api.ts'
import { runOperatorCommand } from './operator-commands.ts'
import { isBackup, runTransfer } from './transfer-commands.ts'

const PING_TIMEOUT_MS = 2000

/** Runs a command with the environment and streams of this process, and sets its exit code. */
export async function runCommand(args: readonly string[]): Promise<void> {
  hideSecrets()
  await xxhashReady
  const { env: environment, stderr: err, stdout: out } = process
  const hasCommand = args[0] !== undefined && /^(?!--)|^--(?:help|version)$/.test(args[0])
  const argv = hasCommand ? args : ['mesh', ...args]
  // EPIPE only means that the reader has exited, as in `hypercache status --watch | head`. A mesh outlives its reader.
  // An export gets the error from its write, and must fail.
  if (argv[0] === 'export') out.on('error', () => {})
  else if (argv[0] !== 'mesh')
    out.on('error', ({ code }: NodeJS.ErrnoException) =>
      process.exit(code === 'EPIPE' ? process.exitCode : 1),
    )
  const exitCode = await execute(argv, { environment, readFile, out, err })
  process.exitCode ??= exitCode
  // An interrupted transfer may leave sockets open, and a live import may still be reading stdin. A failed export must not
  // wait for the reader of its output.
  if (argv[0] === 'import' || argv[0] === 'export')
    (exitCode === EXIT.ok ? out : err).write('', () => process.exit())
}

/** Parses and runs a command line. Resolves with the exit code. */
export async function execute(argv: readonly string[], terminal: Terminal): Promise<number> {
  let exitCode: number = EXIT.ok
  const program = createProgram(terminal, async (name, args) => {
    if (name === 'mesh') await startMesh(argv.slice(1))
    else exitCode = await dispatch(name, args, terminal)
  })
  try {
    // commander would print the help and succeed, which a health check would take for a reply.
    if (argv.length > 1 && /^-[hpau]$/.test(argv[0]!))
      throw new Failure('options go after the command, as in: hypercache ping -h HOST', EXIT.usage)
    await program.parseAsync(argv, { from: 'user' })
    return exitCode
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage
    const failure = failureOf(error)
    terminal.err.write(`hypercache: ${printable(failure.message)}\n`)
    return failure.exitCode
  }
}

async function dispatch(
  name: Exclude<CommandName, 'mesh'>,
  args: CommandArguments,
  terminal: Terminal,
): Promise<number> {
  rejectUrl(args.flags.get('host'))
  switch (name) {
    case 'version':
      printVersion()
      return EXIT.ok
    case 'secret':
      terminal.out.write(`${secret(withConfigFile(args), terminal)}\n`)
      return EXIT.ok
    case 'ping':
      terminal.out.write(`${await ping(loadContext(withConfigFile(args), terminal))}\n`)
      return EXIT.ok
    case 'check':
      if (isBackup(args.operand)) return runTransfer(name, loadContext(args, terminal))
      return checkDisk(args.operand, args.flags.has('fix'))
    case 'import':
    case 'export':
      return runTransfer(name, loadContext(args, terminal))
    default:
      return runOperatorCommand(name, loadContext(args, terminal))
  }
}

/** A misplaced URL would otherwise be quoted in an error message, along with its password. */
function rejectUrl(arg = ''): void {
  if (arg.includes('://')) throw new Failure('pass a URL with -u', EXIT.usage)
}

/** Treats the operand as a config file, as `hypercache start` does. */
function withConfigFile(args: CommandArguments): CommandArguments {
  rejectUrl(args.operand)
  return args.operand === ''
    ? args
    : { ...args, configArgs: [`--config=${args.operand}`, ...args.configArgs] }
}

/** `hypercache mesh`: runs several nodes on this machine, one process each. */
async function startMesh(argv: readonly string[]): Promise<void> {
  const loaded = readArguments(argv, { ownFlags: OWN_FLAGS })
  if (loaded === undefined) return
  const mesh = planLocalMesh(argv, loaded, readMachine())
  if (mesh.errors.length > 0) return reportErrors(mesh.errors)
  // Persistent nodes see only their own subdirectories.
  const filesError = redisFilesError(loaded.config, mesh.nodes[0]!.name)
  if (filesError !== undefined) throw new Failure(filesError, EXIT.problem)
  process.exit(await runMesh(mesh, loaded.config))
}

function secret(args: CommandArguments, terminal: Terminal): string {
  if (args.flags.size === 0 && args.configArgs.length === 0) return generateSecret()
  const { config, flags } = loadContext(args, terminal)
  const user = flags.get('edge') ?? ''
  if (!EDGE_USER.test(user))
    throw new Failure(
      '--edge: specify an ACL user, with 1 to 64 printable characters and no space',
      EXIT.usage,
    )
  const key = config.text('mesh-secret') === '' ? undefined : meshSecret(config).keys.first
  if (key === undefined || key.edgeUser !== undefined)
    throw new Failure(
      'an edge key is derived from the mesh-secret: pass --config, --mesh-secret-file or HYPERCACHE_MESH_SECRET',
      EXIT.usage,
    )
  return edgeKeyLine(key, user)
}

async function ping(context: CommandContext): Promise<string> {
  const { config, flags } = context
  // A local health check should not depend on certificates, but a password should not cross the network in plaintext.
  const prefersTls =
    config.source('port') !== 'flag' && (config.source('tls-port') === 'flag' || flags.has('host'))
  const { credentials, host, port, tls } = respAddressOf(context, prefersTls)
  const client = await connectToNode({ host, port, deadlineMs: PING_TIMEOUT_MS }, tls)
  const login = credentials.length === 0 ? [] : [['AUTH', ...credentials]]
  const replies = await client.pipeline([...login, ['PING']])
  await client.close()
  for (const reply of replies) {
    // A restart by a liveness probe would not help, and would hit all nodes at once.
    if (reply instanceof ReplyError && reply.message.startsWith('BUSY ')) return printable(reply.message)
    // As with redis-cli, an unnecessary password is not a failure.
    if (reply instanceof ReplyError && !reply.message.includes('without any password configured'))
      throw new Failure(reply.message, EXIT.problem)
  }
  return printable(String(replies.at(-1)))
}
