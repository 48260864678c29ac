/*
 * Container: runs a command as a container engine would: as process 1 of its own namespaces, as the user of the image, with
 * only the given environment, and with DNS names and a memory limit that the test chooses. The limit is only a file here;
 * test/bench/container-limit.ts lets the kernel enforce it.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Place } from '../support/mesh-processes.ts'
import { ROOT, readText } from '../tidy/source.ts'
import { instruction, type NodeSpec, type Probe } from './deployments.ts'

/** Runs the steps of the Dockerfile in `image`. The steps that download packages use those of the repository instead. */
export function buildImage(image: string): void {
  const cwd = join(image, 'build')
  const run = (command: string) => execFileSync('sh', ['-c', command], { cwd, stdio: 'pipe' })
  chmodSync(image, 0o755)
  for (const name of ['build', 'bin', 'node_modules']) mkdirSync(join(image, name))
  const [, stage, lastStage] = readText('examples/deploy/Dockerfile').split(/^FROM .*$/m)
  for (const [, verb, rest] of stage!.matchAll(/^(COPY|RUN) (.*)$/gm)) {
    const words = rest!.split(' ')
    const last = words.pop()!
    if (verb === 'COPY') {
      for (const name of words)
        cpSync(join(ROOT, name), join(cwd, last === './' ? name : last), { recursive: true })
    } else if (rest === 'npm ci') symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'))
    else run(rest!.startsWith('npm install') ? `tar -xzf ${last} -C ..` : rest!)
  }
  const program = join(image, 'package', JSON.parse(readText('package.json')).bin.hypercache)
  chmodSync(program, 0o755)
  symlinkSync(program, join(image, 'bin/hypercache'))
  run(`PATH=${image}/bin:$PATH ${/^RUN (.*)$/m.exec(lastStage!)![1]}`)
  writeFileSync(join(image, 'bin/node'), '')
  writeFileSync(join(image, 'host.conf'), 'multi on\n')
}

/** Node.js and the packages are mounted, because they may lie where only root can read. */
const MOUNTS = `
  mount --bind "$1" bin/node; mount --bind "$2" node_modules
  mount --bind "$4" /etc/hosts; mount --bind host.conf /etc/host.conf
  mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup; mkdir /sys/fs/cgroup/memory
  echo "$3" | tee /sys/fs/cgroup/memory.max > /sys/fs/cgroup/memory/memory.limit_in_bytes
  shift 4; exec "$@"`

export class Container {
  output = ''
  readonly place: Place
  readonly #spec: NodeSpec
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>

  constructor(image: string, hostsFile: string, place: Place, spec: NodeSpec) {
    this.place = place
    this.#spec = spec
    // Another container may be reading the same file.
    for (const [name, text] of Object.entries(spec.files ?? {}))
      if (!existsSync(join(image, name))) writeFileSync(join(image, name), text)
    const [user, group] = instruction('USER').split(':')
    const variables = Object.entries({ ...spec.environment, PATH: `${image}/bin:/usr/bin:/bin` })
    const [command, argv] = place.launch('unshare', [
      ...['--pid', '--mount-proc', '--kill-child'],
      ...[
        'sh',
        '-ec',
        MOUNTS,
        'sh',
        process.execPath,
        join(ROOT, 'node_modules'),
        `${spec.memoryMax}`,
        hostsFile,
      ],
      ...['setpriv', `--reuid=${user}`, `--regid=${group}`, '--clear-groups', '--pdeathsig=KILL'],
      ...['env', '-i', ...variables.map((pair) => pair.join('=')), ...spec.command],
    ])
    this.#child = spawn(command, argv, { cwd: image, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [this.#child.stdout!, this.#child.stderr!])
      stream.on('data', (text) => (this.output += text))
    this.#closed = once(this.#child, 'close')
  }

  /** The result of each probe. */
  probe(): Promise<boolean[]> {
    return Promise.all(this.#spec.probes.map((probe) => this.#passes(probe).catch(() => false)))
  }

  async #passes(probe: Probe): Promise<boolean> {
    if ('path' in probe) return (await fetch(`http://${this.place.host}:${probe.port}${probe.path}`)).ok
    const [command, argv] = this.place.launch(probe.command[0]!, probe.command.slice(1))
    const [code] = await once(spawn(command, argv, { stdio: 'ignore' }), 'exit')
    return code === 0
  }

  /** Sends the stop signal, kills after the grace period, and returns the exit code. */
  async stop(): Promise<number | null> {
    const { pid } = this.#child
    process.kill(
      Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10),
      this.#spec.stopSignal,
    )
    const timer = setTimeout(() => this.kill(), this.#spec.graceSeconds * 1000)
    await this.#closed
    clearTimeout(timer)
    return this.#child.exitCode
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#closed
  }
}
