/**
 * Command line [Door]: the commands of `hypercache` other than running one node: start a whole mesh on this machine, ping a
 * node, make a secret, print help.
 */
import { connect } from '../../resp/index.ts'
import { containerNotice } from '../config/container-memory.ts'
import { complain, hideSecrets, readArguments, say, sayVersion } from './arguments.ts'
import { type CommandName, commandNamed, commandsHelp } from './command-table.ts'
import { MESH_HELP, OWN_FLAGS, planLocalMesh } from './local-mesh.ts'
import { supervise } from './supervise.ts'
import { freshSecret } from './system.ts'

/** main.ts runs `start`, which is a program of its own. */
const RUNNERS: Readonly<Record<Exclude<CommandName, 'start'>, (argv: readonly string[]) => unknown>> = {
  mesh: startMesh,
  ping,
  secret: () => say(freshSecret()),
  version: sayVersion,
  help: () => say(commandsHelp()),
}

export async function runCommand([word = 'mesh', ...rest]: readonly string[]): Promise<void> {
  hideSecrets()
  const name = commandNamed(word)
  if (name === undefined && word.startsWith('--')) return startMesh([word, ...rest])
  if (name === undefined || name === 'start')
    return complain([`unknown command '${word.slice(0, 64)}': hypercache --help lists the commands`])
  await RUNNERS[name](rest)
}

/** `hypercache mesh`: several nodes on this machine, each a process of its own. */
async function startMesh(argv: readonly string[]): Promise<void> {
  const loaded = readArguments(argv, MESH_HELP.trimEnd(), OWN_FLAGS)
  if (loaded === undefined) return
  const { nodes, environment, errors } = planLocalMesh(argv, loaded, process.stdout.isTTY === true)
  if (errors.length > 0) return complain(errors)
  if (loaded.containerBytes !== undefined)
    say(`hypercache: ${containerNotice(loaded.containerBytes, nodes.length)}`)
  const password = loaded.config.text('requirepass')
  Object.assign(process.env, environment)
  process.exit(await supervise(nodes, password === '' ? {} : { password }))
}

async function ping(argv: readonly string[]): Promise<void> {
  const loaded = readArguments(argv)
  if (loaded === undefined) return
  const password = loaded.config.text('requirepass')
  const client = await connect({
    host: '127.0.0.1',
    port: loaded.config.number('port'),
    deadlineMs: 2000,
    ...(password === '' ? {} : { password }),
  })
  say(String(await client.call('PING')))
  await client.close()
}
