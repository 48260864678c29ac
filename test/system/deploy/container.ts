/*
 * Runs a command as a container engine would: as PID 1 in its own namespaces, as the image's user, with only the given
 * environment, and with test-defined volumes, DNS names and memory limit. The limit is only a fake cgroup file here;
 * test/perf/bench/container-limit.ts tests a kernel-enforced one.
 */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { TUNING_ENVIRONMENT } from '../../support/environment.ts'
import type { NodeLocation } from '../../support/mesh-processes.ts'
import { ROOT, readText } from '../../support/repository.ts'
import { instruction, type NodeSpec, type Probe } from './deployments.ts'

/** Runs the Dockerfile's steps in `image`. Steps that would download packages use the repository's packages instead. */
export function buildImage(image: string): void {
  const cwd = join(image, 'build')
  const run = (command: string) => execFileSync('sh', ['-c', command], { cwd, stdio: 'pipe' })
  mkdirSync(cwd)
  const [, stage, lastStage] = readText('examples/deploy/Dockerfile').split(/^FROM .*$/m)
  for (const [, verb, rest] of stage!.matchAll(/^(COPY|RUN) (.*)$/gm)) {
    const args = rest!.split(' ')
    const last = args.pop()!
    if (verb === 'COPY') {
      for (const name of args)
        cpSync(join(ROOT, name), join(cwd, last === './' ? name : last), { recursive: true })
    } else if (rest === 'npm ci') symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'))
    else run(rest!.startsWith('npm install') ? `tar -xzf ${last} -C ..` : rest!)
  }
  installPackage(image)
  run(`PATH=${image}/bin:$PATH ${/^RUN (hypercache .*)$/m.exec(lastStage!)![1]}`)
}

/** Like `buildImage`, but much faster, because it takes the bundle in dist. */
export function imageFromBundle(image: string): void {
  for (const name of ['package.json', 'dist/src'])
    cpSync(join(ROOT, name), join(image, 'package', name), { recursive: true })
  installPackage(image)
}

/** Adds what a container needs beside the directory `package`. */
function installPackage(image: string): void {
  chmodSync(image, 0o755)
  for (const name of ['bin', 'node_modules', 'root', 'etc']) mkdirSync(join(image, name))
  const program = join(image, 'package', JSON.parse(readText('package.json')).bin.hypercache)
  chmodSync(program, 0o755)
  symlinkSync(program, join(image, 'bin/hypercache'))
  writeFileSync(join(image, 'bin/node'), '')
  writeFileSync(join(image, 'etc/host.conf'), 'multi on\n')
  writeFileSync(join(image, 'etc/nsswitch.conf'), 'hosts: files\n')
}

const [USER, GROUP] = instruction('USER').split(':').map(Number) as [number, number]

/** Creates a directory owned by the image's user. */
export function volumeIn(image: string, files: NodeSpec['files'] = {}): string {
  const directory = mkdtempSync(join(image, 'volume-'))
  chownSync(directory, USER, GROUP)
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  return directory
}

export function get(
  isTls: boolean,
  options: https.RequestOptions,
): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const client = isTls ? https : http
    client
      .get({ ...options, agent: false }, (reply) =>
        text(reply).then((body) => resolve({ status: reply.statusCode!, body }), reject),
      )
      .on('error', reject)
  })
}

/** Builds a read-only root. Node.js and the packages are bind-mounted, because their paths may be readable only by root. */
const MOUNTS = `
  mount -t tmpfs -o mode=755 root root; cp -r etc root; mkdir -p root/sys/fs/cgroup/memory
  echo "$3" | tee root/sys/fs/cgroup/memory.max > root/sys/fs/cgroup/memory/memory.limit_in_bytes
  bind() { mount --bind -o X-mount.mkdir "$1" "root$2"; }
  for path in /usr /bin /lib /lib64 /dev /proc "$PWD"; do [ ! -e "$path" ] || bind "$path" "$path"; done
  : > root/etc/hosts; bind "$4" /etc/hosts; bind "$1" "$PWD/bin/node"; bind "$2" "$PWD/node_modules"
  shift 4; while [ "$1" != -- ]; do bind "$2" "$1"; shift 2; done
  mount -o remount,ro root; shift; exec chroot root "$@"`

export class Container {
  output = ''
  readonly place: NodeLocation
  readonly #image: string
  readonly #hostsFile: string
  readonly #spec: NodeSpec
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>

  constructor(image: string, hostsFile: string, place: NodeLocation, spec: NodeSpec) {
    this.place = place
    this.#image = image
    this.#hostsFile = hostsFile
    this.#spec = spec
    // Another container may be reading the same file.
    for (const [name, text] of Object.entries(spec.files ?? {}))
      if (!existsSync(join(image, name))) writeFileSync(join(image, name), text)
    const variables = Object.entries({
      ...TUNING_ENVIRONMENT,
      ...spec.environment,
      PATH: `${image}/bin:/usr/bin:/bin`,
    })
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
        ...Object.entries(spec.mounts ?? {}).flat(),
        '--',
      ],
      ...['setpriv', `--reuid=${USER}`, `--regid=${GROUP}`, '--clear-groups', '--pdeathsig=KILL'],
      ...['env', '-i', '-C', image, ...variables.map((pair) => pair.join('=')), ...spec.command],
    ])
    this.#child = spawn(command, argv, { cwd: image, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [this.#child.stdout!, this.#child.stderr!])
      stream.on('data', (text) => (this.output += text))
    this.#closed = once(this.#child, 'close')
  }

  get hasExited(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }

  /** Runs another command with the same network, files and variables. */
  exec(command: readonly string[], changes: Partial<NodeSpec> = {}): Promise<string> {
    return new Container(this.#image, this.#hostsFile, this.place, {
      ...this.#spec,
      command,
      ...changes,
    }).result()
  }

  /** Waits for the command to exit and returns its output. Throws, including the output, on a nonzero exit code. */
  async result(): Promise<string> {
    await this.#closed
    if (this.#child.exitCode !== 0) throw new Error(`exit code ${this.#child.exitCode}: ${this.output}`)
    return this.output
  }

  /** The result of each probe. */
  probe(): Promise<boolean[]> {
    return Promise.all(this.#spec.probes.map((probe) => this.#passes(probe).catch(() => false)))
  }

  async #passes(probe: Probe): Promise<boolean> {
    if ('path' in probe) {
      const { isTls = false, path, port } = probe
      return (
        (await get(isTls, { host: this.place.host, port, path, rejectUnauthorized: false })).status === 200
      )
    }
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
