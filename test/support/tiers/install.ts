/*
 * Installs the tools of tools.ts that are named as arguments, unless the machine has them.
 *
 * A failed installation is an error. A missing installer is not: the tests then report that they were skipped.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { SKIP_MARK } from './report.ts'
import {
  environmentWithTools,
  type LocalTool,
  prefixOf,
  type SystemTool,
  stampOf,
  TOOLS,
  type Tool,
} from './tools.ts'

const AS_ROOT = process.getuid?.() === 0 ? [] : ['sudo', '-n']
const APT_GET = ['env', 'DEBIAN_FRONTEND=noninteractive', 'apt-get', '-q', '-o', 'Acquire::Retries=3']
const LOCAL_INSTALL_ARGUMENTS = {
  micromamba: ['create', '--quiet', '--yes', '--override-channels', '--channel', 'conda-forge'],
  npm: ['install', '--ignore-scripts', '--no-audit', '--no-fund'],
}

const env = environmentWithTools()
const succeeds = (...words: string[]): boolean =>
  spawnSync(words.join(' '), { shell: true, env }).status === 0

function run(...[program, ...argv]: string[]): void {
  execFileSync(program!, argv, { stdio: 'inherit' })
}

function isInstalled(tool: Tool): boolean {
  if (tool.installer === 'apt-get') return succeeds(tool.probe)
  return tool.variable === undefined ? succeeds('command -v', tool.program) : Boolean(env[tool.variable])
}

function canInstall({ installer, name }: Tool): boolean {
  const isUsable = succeeds(...(installer === 'apt-get' ? AS_ROOT : []), installer, '--version')
  if (!isUsable)
    console.log(`${SKIP_MARK} ${name} is not installed, because this user cannot run ${installer}`)
  return isUsable
}

function installSystemTools(tools: readonly SystemTool[]): void {
  if (tools.length === 0) return
  run(...AS_ROOT, ...APT_GET, 'update')
  run(
    ...AS_ROOT,
    ...APT_GET,
    'install',
    '-y',
    '--no-install-recommends',
    ...tools.flatMap((tool) => tool.packages),
  )
  // Stopping fails in containers, where the service has not started.
  for (const { service } of tools) if (service !== undefined) succeeds(...AS_ROOT, 'service', service, 'stop')
}

function installLocalTool(tool: LocalTool): void {
  const { installer, packages } = tool
  rmSync(prefixOf(tool), { recursive: true, force: true })
  run(installer, ...LOCAL_INSTALL_ARGUMENTS[installer], '--prefix', prefixOf(tool), ...packages)
  writeFileSync(stampOf(tool), '')
}

const names = process.argv.slice(2)
const missing = TOOLS.filter((tool) => names.includes(tool.name) && !isInstalled(tool) && canInstall(tool))
console.log(`Installing: ${missing.map(({ name }) => name).join(', ') || 'nothing'}`)
for (const tool of missing) if (tool.installer !== 'apt-get') installLocalTool(tool)
installSystemTools(missing.filter((tool) => tool.installer === 'apt-get'))
