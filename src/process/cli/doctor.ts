/**
 * Implements `hypercache doctor`. The nodes check each other (src/node/management/diagnosis.ts). This file adds the checks
 * that must run on the operator's machine: whether it can reach each node and, before startup, whether the ports are
 * free and the seeds respond.
 */

import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { connect, createServer, isIPv6 } from 'node:net'
import { joinAddress } from '../../../gossip/index.ts'
import { constraintViolations } from '../../config/constraints.ts'
import type { Config } from '../../config/index.ts'
import { isTlsOnly, portsOf } from '../../config/ports.ts'
import { weaknessesOf } from '../../config/weaknesses.ts'
import { DIAGNOSIS, type Finding, MEMBERS, type Member } from '../../node/management/reports.ts'
import { needsCertificates, readCredentials } from '../../transport/certificate-files.ts'
import { certificateProblems } from '../../transport/certificate-problems.ts'
import { isOwnAddress } from '../../transport/own-addresses.ts'
import { readSeed } from '../../transport/seed-names.ts'
import { availableBindHosts } from '../bind-hosts.ts'
import { redisFilesError } from '../redis-files.ts'
import type { Invocation, Result } from './invocation.ts'
import { Failure, failureOf, type NodeApi } from './node-api.ts'
import { findingsText } from './views.ts'

const CONNECT_TIMEOUT_MS = 2000

export async function doctor({ api, config, flags }: Invocation): Promise<Result> {
  const findings = await (flags.has('before-start') ? checkMachine(config) : checkMesh(api))
  return {
    json: { findings },
    text: findingsText(findings),
    isOk: findings.every(({ level }) => level !== 'problem'),
  }
}

function finding(level: Finding['level'], check: Finding['check'], text: string, advice = ''): Finding {
  return { check, level, text, advice }
}

async function checkMesh(api: NodeApi): Promise<readonly Finding[]> {
  const { findings } = await api.request('/cluster/doctor', DIAGNOSIS)
  if (api.isUrlPinned) return findings
  const { members } = await api.request('/cluster/members', MEMBERS)
  const localFindings = (await Promise.all(members.map((member) => checkAccess(api, member)))).flat()
  if (localFindings.length === 0)
    localFindings.push(
      finding('ok', 'ports', 'This machine can reach the client and HTTP ports of each node.'),
    )
  return [...localFindings, ...findings]
}

/** Only produces warnings, because a firewall may be blocking this machine on purpose. */
async function checkAccess(api: NodeApi, member: Member): Promise<Finding[]> {
  const { id, name } = member
  const [port, httpPort] = [
    (api.isTls && member.tlsPort) || member.port || member.tlsPort,
    api.httpPortOf(member),
  ]
  const host = api.hostOf(member)
  const [client, http] = await Promise.all([connectError(host, port), connectError(host, httpPort)])
  const findings: Finding[] = []
  const warn = (check: Parameters<typeof finding>[1], message: string, advice: string): unknown =>
    findings.push(finding('warning', check, message, advice))
  const reportUnreachable = (label: string, portNumber: number, reason: string, advice: string): unknown =>
    warn(
      'ports',
      `This machine cannot reach the ${label} port of ${name} at ${joinAddress(host, portNumber)} (${reason}).`,
      advice,
    )
  if (client !== undefined)
    reportUnreachable(
      'client',
      port,
      client,
      'Cluster clients use this address. Check the firewall, --bind and --advertise.',
    )
  const response =
    http ?? (await api.at(member, CONNECT_TIMEOUT_MS).request('/cluster/members', MEMBERS).catch(failureOf))
  if (typeof response === 'string')
    reportUnreachable('HTTP', httpPort, response, 'Check the firewall and --http.')
  else if (response instanceof Failure && response.code === 'UNTRUSTED')
    warn('certificates', `This machine does not trust ${name}.`, `Because ${response.message}.`)
  else if (response instanceof Failure && ['UNAUTHORIZED', 'FORBIDDEN'].includes(response.code))
    warn('secrets', `${name} does not accept the same token.`, 'Give all nodes the same tokens and password.')
  else if (response instanceof Failure && response.code === 'NO_ANSWER')
    reportUnreachable(
      'HTTP',
      httpPort,
      'the port is open, but no node responds',
      'Check that the node is not frozen, and that no other process uses its --http-port.',
    )
  else if (response instanceof Failure || response.members.find(({ isSelf }) => isSelf)?.id !== id)
    reportUnreachable(
      'HTTP',
      httpPort,
      'another program or version is listening',
      'Give the node a free --http-port.',
    )
  return findings
}

async function checkMachine(config: Config): Promise<Finding[]> {
  const { busPort, httpPort, httpsPort, port, tlsPort } = portsOf(config)
  const hosts = await availableBindHosts(config.list('bind'))
  const ports: [protocol: 'TCP' | 'UDP', port: number, flag: string][] = []
  if (!isTlsOnly(config)) ports.push(['TCP', port, '--port'])
  if (tlsPort !== 0) ports.push(['TCP', tlsPort, '--tls-port'])
  if (config.is('http') && httpPort !== 0) ports.push(['TCP', httpPort, '--http-port'])
  if (config.is('http') && httpsPort !== 0) ports.push(['TCP', httpsPort, '--https-port'])
  if (config.is('mesh') && config.number('virtual-nodes') > 0)
    ports.push(['TCP', busPort, '--bus-port'], ['UDP', busPort, '--bus-port'])
  const findings: Finding[] = []
  for (const error of [...constraintViolations(config), redisFilesError(config)]) {
    if (error !== undefined) findings.push(finding('problem', 'disk', 'a node would refuse to start.', error))
  }
  for (const [protocol, number, flag] of ports) {
    const [check, label] = [protocol === 'UDP' ? 'udp' : 'ports', `${protocol} port ${number}`] as const
    let reason: string | undefined
    for (const host of hosts) reason ??= await listenError(protocol, host, number)
    const advice =
      reason === 'EADDRINUSE'
        ? `Stop the process that uses it, or choose another ${flag}.`
        : `Check --bind and ${flag}.`
    findings.push(
      reason === undefined
        ? finding('ok', check, `${label} is free.`)
        : finding('problem', check, `${label} cannot be opened (${reason}).`, advice),
    )
  }
  const seeds = await Promise.all(config.list('seeds').map((seed) => checkSeed(config, seed, busPort)))
  const weaknesses = weaknessesOf(config).map(({ advice, text }) =>
    finding('warning', 'secrets', text, advice),
  )
  return [...findings, ...seeds.flat(), ...weaknesses, ...(await checkCertificates(config))]
}

async function checkCertificates(config: Config): Promise<Finding[]> {
  if (!needsCertificates(config)) return []
  const credentials = readCredentials(config, await import('node:tls'))
  if (typeof credentials === 'string')
    return [
      finding('problem', 'certificates', `${credentials}.`, 'The node cannot start with this configuration.'),
    ]
  const names = (['cluster-announce-hostname', 'cluster-announce-ip', 'advertise'] as const).map((name) =>
    config.text(name),
  )
  const problems = certificateProblems(credentials, '', [names[0]!, names[1] || names[2]!], Date.now())
  if (problems.length === 0)
    return [
      finding('ok', 'certificates', `The certificate is valid until ${credentials.certificate.validTo}.`),
    ]
  return problems.map(({ advice, level, text }) =>
    finding(level, 'certificates', `This node: ${text}`, advice),
  )
}

async function checkSeed(config: Config, seed: string, busPort: number): Promise<Finding[]> {
  const { host, port } = readSeed(seed, busPort)
  const address = (await lookup(host).catch(() => undefined))?.address
  if (address === undefined)
    return [finding('warning', 'ports', `The seed ${seed} is not in DNS.`, 'Check its name.')]
  if (isOwnAddress(address) && port === busPort) return []
  if (!isOwnAddress(address) && config.text('mesh-secret') === '' && !config.is('tls-cluster'))
    return [
      finding(
        'problem',
        'secrets',
        `The seed ${seed} is on another machine, and there is no mesh-secret.`,
        'Give all nodes the same --mesh-secret.',
      ),
    ]
  const reason = await connectError(address, port)
  if (reason === undefined) return [finding('ok', 'ports', `The seed ${seed} accepts connections.`)]
  return [
    finding(
      'warning',
      'ports',
      `The seed ${seed} does not respond (${reason}).`,
      'If that node is running, open its bus port: the client port + 10000.',
    ),
  ]
}

function connectError(host: string, port: number): Promise<string | undefined> {
  return errorOf(async () => {
    const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS })
    socket.on('timeout', () => socket.destroy(new Error('timeout')))
    await once(socket, 'connect')
    socket.destroy()
  })
}

function listenError(protocol: 'TCP' | 'UDP', host: string, port: number): Promise<string | undefined> {
  return errorOf(async () => {
    const listener =
      protocol === 'TCP'
        ? createServer().listen(port, host)
        : createSocket(isIPv6(host) ? 'udp6' : 'udp4').bind(port, host)
    await once(listener, 'listening').finally(() => listener.close())
  })
}

function errorOf(attempt: () => Promise<void>): Promise<string | undefined> {
  return attempt().then(
    () => undefined,
    (error: NodeJS.ErrnoException) => error.code ?? error.message,
  )
}
