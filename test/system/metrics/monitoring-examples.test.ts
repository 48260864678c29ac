/*
 * Validates the dashboard and alert rules in examples/monitoring/ against a real node's scrape and with promtool.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { startMesh } from '../../../src/index.ts'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { eventually } from '../../support/eventually.ts'
import { ROOT, readText } from '../../support/repository.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { byRank } from '../embedding/ranks.ts'
import { ALERTS } from './alert-rules.ts'

const skip = spawnSync('promtool', ['--version']).status === 0 ? false : 'SKIPPED: promtool not found'
if (skip) console.error(`${skip}, alert rules and dashboard queries are not evaluated`)

interface Query {
  readonly expr: string
  readonly legendFormat?: string
}

const dashboard: {
  panels: { targets?: Query[] }[]
  templating: { list: { query: string; type: string }[] }
} = JSON.parse(readText('examples/monitoring/dashboard.json'))
const queries = dashboard.panels.flatMap(({ targets }) => targets ?? [])
/** Prometheus adds these labels. */
const TARGET = 'job="hypercache",instance="node"'
const series = [`up{${TARGET}}`, ...(await scrapeAfterFaults())]

/** An error's series exists only after that error has occurred. */
async function scrapeAfterFaults(): Promise<string[]> {
  const { ca, cert, key } = new CertificateFiles(new Authority())
  const tls = { tlsPort: 0, tlsCertFile: cert, tlsKeyFile: key, tlsCaCertFile: ca }
  const dir = mkdtempSync(join(tmpdir(), 'hypercache-scrape-'))
  process.once('exit', () => rmSync(dir, { recursive: true }))
  await using mesh = await startMesh({ nodes: 2, placement: 'single-primary', ...tls, appendonly: true, dir })
  const [primary, replica] = await byRank(mesh.nodes)
  const client = await RespSocket.connect(primary.port)
  const provoke = (code: string): Promise<void> =>
    eventually(code, async () => `${(await client.call('SET', 'key', 'v')).value}`.startsWith(code))
  await client.call('CONFIG', 'SET', 'maxmemory', '1')
  await provoke('OOM')
  await client.call('CONFIG', 'SET', 'maxmemory', '0')
  // A primary that is still recovering when its replica dies replies -CLUSTERDOWN instead.
  await provoke('OK')
  await replica.kill()
  await provoke('NOREPLICAS')
  client.destroy()
  const text = await (await fetch(`${primary.httpUrl}/metrics`)).text()
  return Array.from(
    text.matchAll(/^(\w+)(?:\{(.*)\})? /gm),
    ([, name, labels]) => `${name}{${TARGET}${labels ? `,${labels}` : ''}}`,
  )
}

/** The metrics, labels and label values of the query that the scrape does not have. */
function unknownIn({ expr, legendFormat = '' }: Query): string[] {
  const unknown: string[] = []
  const used: string[] = []
  for (const [, name, matchers = ''] of expr.matchAll(/\b(hypercache_\w+|up)\b(?:\{(.*?)\})?/g)) {
    const own = series.filter((one) => one.startsWith(`${name}{`))
    if (own.length === 0) unknown.push(name!)
    used.push(...own)
    for (const [, label, values] of matchers.matchAll(/(\w+)[=!~]+"(.*?)"/g))
      for (const value of values!.split('|'))
        if (!hasLabel(own, label!, value.replace(/^\$\w+$/, '.*'))) unknown.push(`${label}=${value}`)
  }
  const lists = [
    ...expr.matchAll(/\b(?:by|without|on|ignoring) \((.*?)\)/g),
    ...legendFormat.matchAll(/\{\{(\w+)\}\}/g),
  ]
  const labels = ['job', ...lists.flatMap(([, list]) => list!.split(', '))]
  return [...unknown, ...labels.filter((label) => !hasLabel(used, label, '.*'))]
}

function hasLabel(among: readonly string[], label: string, pattern: string): boolean {
  return among.some((one) => new RegExp(`[{,]${label}="${pattern}"`).test(one))
}

function promtool(...args: string[]): void {
  const { status, stderr, stdout } = spawnSync('promtool', args, { cwd: join(ROOT, 'examples/monitoring') })
  assert.equal(status, 0, `${stdout}${stderr}`)
}

test('every metric, label and label value in the dashboard and the alerts is in a real scrape', () => {
  const variables = dashboard.templating.list
    .filter(({ type }) => type === 'query')
    .map(({ query }) => ({ expr: query }))
  for (const query of [...queries, ...variables, ...ALERTS])
    assert.deepEqual(unknownIn(query), [], query.expr)
  const wrong = {
    expr: 'sum by (a) (hypercache_dist_slots{state="b"} + hypercache_c)',
    legendFormat: '{{d}}',
  }
  assert.deepEqual(unknownIn(wrong), ['state=b', 'hypercache_c', 'a', 'd'])
})

test('every alert has a runbook and a unit test', () => {
  const unitTests = readText('examples/monitoring/alerts.test.yml')
  for (const { alert, annotations } of ALERTS) {
    assert.ok(existsSync(join(ROOT, annotations.runbook)), alert)
    assert.ok(unitTests.includes(`alertname="${alert}", alertstate="firing"`), alert)
  }
})

test('promtool accepts the configuration, and each alert fires on its fault and not before', { skip }, () => {
  promtool('check', 'config', 'prometheus.yml')
  promtool('test', 'rules', 'alerts.test.yml')
})

test('every query of the dashboard returns data for the series of a real scrape', { skip }, (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-dashboard-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const variables: Record<string, string> = { $job: 'hypercache', $instance: '.*', $__rate_interval: '4m' }
  const unitTest = {
    interval: '1m',
    input_series: series.map((one) => ({ series: one, values: '1+1x5' })),
    promql_expr_test: queries.map(({ expr }) => ({
      expr: `absent(${expr.replace(/\$\w+/g, (name) => variables[name]!)})`,
      eval_time: '5m',
      exp_samples: [],
    })),
  }
  const file = join(directory, 'queries.json')
  writeFileSync(file, JSON.stringify({ tests: [unitTest] }))
  promtool('test', 'rules', file)
})
