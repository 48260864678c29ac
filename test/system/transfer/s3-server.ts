/*
 * Runs SeaweedFS as a real S3 server that requires authentication, and presigns URLs for it with Signature Version 4.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { createHmac, hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import type { Cleanup } from './servers.ts'

export const HAS_S3 = spawnSync('weed', ['version']).status === 0
const CREDENTIALS = { accessKey: 'test-access-key', secretKey: 'test-secret-key' }
const START_DEADLINE_MS = 120_000

export interface S3Server {
  /** The URLs of a bucket that exists. */
  readonly httpBucket: string
  readonly httpsBucket: string
  readonly caFile: string
}

export async function startS3(cleanup: Cleanup): Promise<S3Server> {
  const directory = mkdtempSync(join(tmpdir(), 's3-'))
  const identity = { name: 'test', credentials: [CREDENTIALS], actions: ['Admin', 'Read', 'Write', 'List'] }
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities: [identity] }))
  const certificates = new CertificateFiles(new Authority())
  // Each service also listens for gRPC on its port + 10000, which is free too.
  const port = await freePorts(5)
  const flags = {
    dir: directory,
    ip: '127.0.0.1',
    'master.port': port,
    'master.telemetry': false,
    'master.volumeSizeLimitMB': 64,
    'volume.port': port + 1,
    'volume.max': 32,
    'volume.minFreeSpace': '64MiB',
    'filer.port': port + 2,
    'filer.localSocket': join(directory, 'filer.sock'),
    s3: true,
    's3.port': port + 3,
    's3.port.https': port + 4,
    's3.port.iceberg': 0,
    's3.localSocket': join(directory, 's3.sock'),
    's3.config': join(directory, 's3.json'),
    's3.cert.file': certificates.cert,
    's3.key.file': certificates.key,
  }
  const argv = ['server', ...Object.entries(flags).map(([name, value]) => `-${name}=${value}`)]
  const child = spawn('weed', argv, { cwd: directory, stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(child, 'exit')
  let log = ''
  child.stderr.on('data', (text) => (log = (log + text).slice(-4000)))
  process.once('exit', () => child.kill('SIGKILL'))
  cleanup.after(async () => {
    child.kill('SIGKILL')
    await exited
    rmSync(directory, { recursive: true })
    // No flag moves these sockets into the directory.
    for (const [at, service] of ['master', 'volume', 'filer', 's3'].entries())
      rmSync(`/tmp/seaweedfs-${service}-grpc-${port + at + 10_000}.sock`, { force: true })
  })
  const httpBucket = `http://127.0.0.1:${port + 3}/backups`
  for (const url of [httpBucket, `${httpBucket}/probe`]) {
    const isStored = async (): Promise<boolean> => {
      assert.equal(child.exitCode, null, log)
      const body = url === httpBucket ? null : 'probe'
      const response = await fetch(presign('PUT', url), { method: 'PUT', body }).catch(() => undefined)
      await response?.body?.cancel()
      return response?.ok === true
    }
    await eventually(() => `S3 stores ${url}: ${log}`, isStored, START_DEADLINE_MS)
  }
  return { httpBucket, httpsBucket: `https://127.0.0.1:${port + 4}/backups`, caFile: certificates.ca }
}

/** The URL is valid for ten minutes from `signedMs`. */
export function presign(method: 'GET' | 'PUT', address: string, signedMs = Date.now()): string {
  const url = new URL(address)
  const time = new Date(signedMs).toISOString().replace(/[-:]|\.\d+/g, '')
  const scope = [time.slice(0, 8), 'us-east-1', 's3', 'aws4_request']
  // The names must be sorted.
  const query = new URLSearchParams({
    'X-Amz-Algorithm': 'AWS4-HMAC-SHA256',
    'X-Amz-Credential': [CREDENTIALS.accessKey, ...scope].join('/'),
    'X-Amz-Date': time,
    'X-Amz-Expires': '600',
    'X-Amz-SignedHeaders': 'host',
  })
  const request = [method, url.pathname, query, `host:${url.host}\n`, 'host', 'UNSIGNED-PAYLOAD'].join('\n')
  const text = ['AWS4-HMAC-SHA256', time, scope.join('/'), hash('sha256', request)].join('\n')
  let signature: Buffer = Buffer.from(`AWS4${CREDENTIALS.secretKey}`)
  for (const part of [...scope, text]) signature = createHmac('sha256', signature).update(part).digest()
  return `${address}?${query}&X-Amz-Signature=${signature.toString('hex')}`
}
