/**
 * Compares one node with redis-server over TLS, using the same certificate (`npm run bench -- --only tls`).
 */
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { freePorts } from '../../support/child-server.ts'
import { startRealRedis } from '../../support/real-redis.ts'
import { pairedContest } from './contest.ts'
import { KEY_SPACE, loadKeys, redisBenchmark } from './load.ts'
import type { Report } from './report.ts'
import { OUR_PROGRAM, standaloneSide, startNode } from './sides.ts'

const LOADS = [
  { pipeline: 1, requests: 40_000, target: 0.6 },
  { pipeline: 16, requests: 400_000, target: 0.9 },
]

export async function measureTls(report: Report, rounds: number): Promise<void> {
  const files = new CertificateFiles(new Authority())
  const client = ['--tls', '--cacert', files.ca, '--cert', files.cert, '--key', files.key]
  const firstPort = await freePorts(2)
  const flags = (i: number): string[] => [...files.flags, '--tls-port', `${firstPort + i}`]
  const servers = [await startNode(OUR_PROGRAM, flags(0)), await startRealRedis(flags(1))]
  try {
    for (const { port } of servers) await loadKeys(port, KEY_SPACE, 3)
    for (const { pipeline, requests, target } of LOADS) {
      for (const command of ['SET', 'GET']) {
        const contestants = servers.map((server, i) => ({
          side: standaloneSide(server),
          run: async (count: number) => ({
            perSecond: await redisBenchmark(firstPort + i, count, { P: pipeline, r: KEY_SPACE }, [
              ...client,
              '-t',
              command,
            ]),
          }),
        }))
        const [ours, theirs] = await pairedContest(contestants, requests, rounds)
        const [what, against] = [`${command} with TLS, pipeline ${pipeline}`, 'redis-server with TLS']
        const of = (metric: string) => ({ ours: ours![metric]!, theirs: theirs![metric]!, against })
        report.add({ what, unit: 'requests/s', ...of('perSecond'), isRate: true, target })
        report.add({ what: `${what}: CPU`, unit: 's per million', ...of('cpuPerMillion'), isRate: false })
      }
    }
  } finally {
    await Promise.all(servers.map((server) => server.kill()))
  }
}
