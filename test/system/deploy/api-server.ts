/*
 * Runs a real Kubernetes API server with its etcd. There are no controllers and no kubelets, so objects are validated,
 * admitted and stored, but no pod runs. The programs are taken from the directory HYPERCACHE_KUBERNETES, or else from PATH.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { Authority } from '../../support/certificates.ts'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { get } from './container.ts'

const START_DEADLINE_MS = 180_000
const OUTPUT_LENGTH_MAX = 8192
const HOST = '127.0.0.1'
const SEARCH_PATH = [process.env.HYPERCACHE_KUBERNETES, process.env.PATH].filter(Boolean).join(delimiter)
const MISSING_PROGRAMS = ['etcd', 'kube-apiserver', 'kubectl', 'helm'].filter(
  (program) => !SEARCH_PATH.split(delimiter).some((directory) => existsSync(join(directory, program))),
)

/** If the variable is set, a missing program is a failure. */
export const NEEDS_KUBERNETES = {
  skip:
    !process.env.HYPERCACHE_KUBERNETES &&
    MISSING_PROGRAMS.length > 0 &&
    `SKIPPED: not installed: ${MISSING_PROGRAMS.join(', ')}`,
}

export class ApiServer {
  readonly directory = mkdtempSync(join(tmpdir(), 'hypercache-kubernetes-'))
  /** Nothing is inherited, so that the clients cannot reach a cluster of the user. */
  readonly #environment = {
    PATH: SEARCH_PATH,
    HOME: this.directory,
    KUBECONFIG: join(this.directory, 'kubeconfig'),
  }
  readonly #servers = new Set<ChildProcess>()
  #output = ''

  async start(): Promise<void> {
    assert.deepEqual(MISSING_PROGRAMS, [], `not installed: ${MISSING_PROGRAMS}`)
    const etcdUrl = `http://${HOST}:${await freePort()}`
    this.#spawn('etcd', [
      `--listen-client-urls=${etcdUrl}`,
      `--advertise-client-urls=${etcdUrl}`,
      `--listen-peer-urls=http://${HOST}:${await freePort()}`,
    ])
    const port = await freePort()
    const token = randomUUID()
    const authority = new Authority()
    const { cert, key } = authority.issue({ hosts: [HOST] })
    const keyFile = this.#write('server.key', key)
    const certFile = this.#write('server.crt', cert)
    this.#spawn('kube-apiserver', [
      `--etcd-servers=${etcdUrl}`,
      `--bind-address=${HOST}`,
      `--advertise-address=${HOST}`,
      '--endpoint-reconciler-type=none',
      `--secure-port=${port}`,
      `--tls-cert-file=${certFile}`,
      `--tls-private-key-file=${keyFile}`,
      `--token-auth-file=${this.#write('tokens.csv', `${token},admin,admin,system:masters\n`)}`,
      '--service-account-issuer=test',
      `--service-account-key-file=${certFile}`,
      `--service-account-signing-key-file=${keyFile}`,
      '--service-cluster-ip-range=10.96.0.0/16',
    ])
    const cluster = {
      server: `https://${HOST}:${port}`,
      'certificate-authority': this.#write('ca.crt', authority.cert),
    }
    const kubeconfig = {
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'admin', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
      'current-context': 'test',
    }
    this.#write('kubeconfig', JSON.stringify(kubeconfig))
    const probe = {
      host: HOST,
      port,
      path: '/readyz',
      ca: authority.cert,
      headers: { authorization: `Bearer ${token}` },
    }
    const isReady = async (): Promise<boolean> => {
      assert.equal(this.#servers.size, 2, `a server has exited:\n${this.#output}`)
      const response = await get(true, probe).catch(() => undefined)
      return response?.status === 200
    }
    await eventually(() => `the API server is ready:\n${this.#output}`, isReady, START_DEADLINE_MS)
  }

  /** Runs a client with `input` as JSON on its standard input. Rejects if it fails. */
  run(
    program: 'helm' | 'kubectl',
    args: readonly string[],
    input?: object,
  ): Promise<{ stdout: string; stderr: string }> {
    const running = promisify(execFile)(program, args, { env: this.#environment })
    running.child.stdin!.end(JSON.stringify(input))
    return running
  }

  async stop(): Promise<void> {
    for (const server of this.#servers) {
      server.kill('SIGKILL')
      await once(server, 'exit')
    }
    rmSync(this.directory, { recursive: true })
  }

  #spawn(program: string, args: readonly string[]): void {
    const server = spawn(program, args, {
      cwd: this.directory,
      env: this.#environment,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.#servers.add(server)
    server.once('exit', () => this.#servers.delete(server))
    server.stderr.on('data', (chunk) => {
      this.#output = (this.#output + chunk).slice(-OUTPUT_LENGTH_MAX)
    })
  }

  #write(name: string, text: string): string {
    const path = join(this.directory, name)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }
}
