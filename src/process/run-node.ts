/**
 * Run node [Door]: runs one node as a process: opens its ports, and ends it in good order on signals. Only a process that
 * becomes a node loads this file, because reading the whole program takes longer than everything else that `hypercache` does.
 */
import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { type RunningServer, startServer } from '../../resp/index.ts'
import { VERSION } from '../config/version.ts'
import { openHttp, type RunningHttp } from '../http/open-http.ts'
import { lostLinesText } from '../log/line-outlet.ts'
import { Log, type LogLevel } from '../log/log.ts'
import { openMesh, type RunningMesh, reachableHost } from '../mesh/doors.ts'
import { HTTP_OFFSET, meshSettings } from '../mesh/settings.ts'
import { Node } from '../node/node.ts'
import { refusesStranger } from '../session/protected-mode.ts'
import { isLoopback, isOwnAddress } from '../transport/own-addresses.ts'
import { hideSecrets, readArguments } from './arguments.ts'
import { READY } from './local-mesh.ts'
import { standardOutlet } from './standard-output.ts'
import { boundGarbage, freshId, keepCode, optimiseForWork, optimiseRarely, systemPorts } from './system.ts'

const GRACE_MS = 5000
/** How often a leaving node checks if its clients have gone. */
const HANDOFF_LOOK_MS = 10

/** `hypercache start`: resolves when the ports are open. */
export async function runNode(argv: readonly string[]): Promise<void> {
  hideSecrets()
  const loaded = readArguments(argv)
  if (loaded === undefined) return
  const { config, configFile, notices } = loaded
  const format = config.text('log-format')
  const outlet = standardOutlet('stdout', (count) => log.warning(lostLinesText(count), { lost: count }))
  const log: Log = new Log({
    sink: (line) => outlet.write(line),
    nowMs: () => Date.now(),
    node: config.text('id'),
    level: config.text('loglevel') as LogLevel,
    format: format === 'pretty' || (format === 'auto' && process.stdout.isTTY) ? 'pretty' : 'json',
  })
  let server: RunningServer | undefined
  let mesh: RunningMesh | undefined
  let http: RunningHttp | undefined
  let isStopping = false
  const stop = (reason: string): void => {
    if (isStopping) return
    isStopping = true
    log.notice('stopping', { reason })
    void drain(node, server, mesh, http).then(() => process.exit(0))
  }
  boundGarbage()
  keepCode()
  optimiseRarely()
  const node = new Node(config, log, systemPorts(stop), freshId())
  node.state.configFile = configFile
  watchProcess(log, stop)
  server = await listen(node, log)
  node.state.port = server.port
  if (config.is('mesh')) mesh = await joinMesh(node)
  if (config.is('http')) http = await answerHttp(node, mesh)
  for (const notice of notices) log.notice(notice)
  const { port } = server
  const tellReady = (): void => {
    optimiseForWork()
    log.notice('ready to accept connections', { port, pid: process.pid, version: VERSION })
    // Tell the parent process, if it holds an IPC channel to this node, as hypercache mesh does.
    process.send?.(READY)
  }
  if (mesh === undefined) tellReady()
  else mesh.mesh.readiness.whenReady(tellReady)
}

/**
 * First, clients that support it are sent to other nodes while this node still answers. Then the node leaves the mesh, so
 * that peers send requests elsewhere. Last, it closes the connections of the other clients.
 */
async function drain(
  node: Node,
  server: RunningServer | undefined,
  mesh: RunningMesh | undefined,
  http: RunningHttp | undefined,
): Promise<void> {
  const keysSentBefore = mesh?.mesh.eventLog.keysSent ?? 0
  http?.drain()
  if (!(await endLongScript(node))) return
  await sendClientsOn(node)
  await mesh?.leave()
  await Promise.all([server?.close(GRACE_MS), http?.close()])
  await mesh?.close()
  if (mesh === undefined) node.state.log.tell('notice', 'goodbye', 'goodbye')
  else mesh.mesh.eventLog.sayGoodbye(keysSentBefore)
}

/**
 * False: a script has written and does not end. The node must then exit without handing over its data, because half of the
 * script is in it. The other owners have all writes before the script.
 */
async function endLongScript({ state: { isShuttingDown, log, scripting } }: Node): Promise<boolean> {
  const endMs = performance.now() + (isShuttingDown ? 0 : GRACE_MS)
  while (scripting.long !== null && (scripting.long.tryKill() || performance.now() < endMs))
    await sleep(HANDOFF_LOOK_MS)
  if (scripting.long === null) return true
  log.warning('exiting in the middle of a script: its writes are discarded', {
    script: scripting.long.script.name,
  })
  return false
}

async function sendClientsOn({ state: { handoff, log } }: Node): Promise<void> {
  const told = handoff.begin()
  while (handoff.waitingCount() > 0) await sleep(HANDOFF_LOOK_MS)
  if (told > 0) log.notice('clients were redirected to other nodes', { clients: told })
}

function joinMesh(node: Node): Promise<RunningMesh> {
  const { config, port, runId } = node.state
  const hosts = bindHosts(config.words('bind'))
  const settings = meshSettings(config, runId, port, reachableHost(hosts), hosts)
  const options = { bindHosts: hosts, seeds: config.words('seeds') }
  return openMesh(node, settings, options).catch(
    advised('for the mesh: choose another --bus-port, or --mesh no'),
  )
}

/** If the HTTP port is taken and the operator did not choose it, the node runs without HTTP. */
async function answerHttp(node: Node, mesh: RunningMesh | undefined): Promise<RunningHttp | undefined> {
  const { config, log } = node.state
  const isChosen = config.number('http-port') !== 0
  const port = isChosen ? config.number('http-port') : node.state.port + HTTP_OFFSET
  try {
    return await openHttp(node, mesh?.mesh, { hosts: bindHosts(config.words('bind')), port })
  } catch (error) {
    if (isChosen) advised('for HTTP: choose another --http-port, or --http no')(error as PortError)
    log.warning('HTTP listener disabled', { port, error: (error as Error).message })
    return undefined
  }
}

function listen(node: Node, log: Log): Promise<RunningServer> {
  const { config } = node.state
  const hosts = bindHosts(config.words('bind'))
  return startServer({
    hosts,
    port: config.number('port'),
    limits: node.serverLimits,
    stats: node.state.connectionStats,
    clock: { nowMs: () => Date.now() },
    onConnection: (connection) => node.converse(connection),
    // Reading a client's address takes a system call per client. On loopback only this machine can connect, so skip it.
    ...(hosts.every(isLoopback)
      ? {}
      : { accept: (from) => (isOwnAddress(from) ? undefined : refusesStranger(config)) }),
    onError: (what, error) => {
      log.warning('unexpected error', { what, error: error instanceof Error ? error.stack : String(error) })
    },
  }).catch(advised('for clients: choose another --port'))
}

type PortError = NodeJS.ErrnoException & { readonly port?: number }

/** Rethrows the error that kept a port from opening. If the port is taken, the message names the port and a way out. */
function advised(advice: string): (error: PortError) => never {
  return (error) => {
    const { code, port } = (error.cause ?? error) as PortError
    if (code === 'EADDRINUSE') error.message = `port in use: ${port ?? error.message} (${advice})`
    throw error
  }
}

/** `*` and `-::*` as redis.conf writes them; a leading dash allows an address to be missing on this machine. */
function bindHosts(words: readonly string[]): string[] {
  const hosts = words.map((word) => word.replace(/^-/, '')).map((word) => (word === '*' ? '0.0.0.0' : word))
  const plain = hosts.map((host) => (host === '::*' ? '::' : host))
  return plain.filter((host, i) => isIP(host) !== 6 || !words[i]!.startsWith('-') || plain.length === 1)
}

function watchProcess(log: Log, stop: (reason: string) => void): void {
  let interrupts = 0
  process.on('SIGTERM', () => stop('SIGTERM'))
  process.on('SIGINT', () => {
    if (++interrupts > 1) process.exit(130)
    stop('SIGINT')
  })
  // The parent process that held an IPC channel to this node, as hypercache mesh does, has ended.
  process.once('disconnect', () => stop('disconnected'))
  process.on('uncaughtException', (error) => {
    log.warning('uncaught exception, exiting', { error: error.stack ?? String(error) })
    process.exit(70)
  })
}
