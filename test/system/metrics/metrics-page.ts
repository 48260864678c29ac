/*
 * Generates the monitoring documentation page from the metric definitions. A test compares the output with the
 * checked-in file.
 */
import { posix } from 'node:path'
import { meshMetrics } from '../../../src/node/metrics/mesh-metrics.ts'
import { METRIC_PREFIX, type MetricDescription } from '../../../src/node/metrics/metric.ts'
import { WORKER_UP } from '../../../src/node/metrics/metrics.ts'
import { diskMetrics, nodeMetrics } from '../../../src/node/metrics/node-metrics.ts'
import { ALERTS, type Alert } from './alert-rules.ts'

export function metricsPage(): string {
  return `# Monitoring

Every node exposes health checks and Prometheus metrics on its HTTP port (the client port + 2000). For interactive
diagnosis, see the [web UI](web-ui.md), [tracing](tracing.md) and [Troubleshooting](../troubleshooting/README.md).

The alerts and metrics on this page use these terms:

- The **owners** of a key are the nodes of the mesh (cluster) that store it: one primary and its replicas.
- A **shard** is a set of hash slots with one primary and one log of writes.
- A **sync** brings a replica up to date if the log cannot, by sending the keys that differ.
- A **hint** is the name of a key that changed while a replica was away. With hints, a sync compares only those keys.
- The **scrub** is a background scan that compares the values of all copies to detect corruption.
- A **lease** lets a replica serve reads locally for a short time.
- A **data node** is any node that is not an [edge node](edge-nodes.md).
- A [**reply cache**](edge-nodes.md#reply-cache) serves repeated reads on a node that is far from the primary.

## Health checks

\`/readyz\` returns 200 when the node is ready to serve clients. Use it for load balancers and readiness probes.
[Health checks](health-checks.md) defines readiness, and [HTTP](../clients/http.md) describes the other endpoints.

\`\`\`console
$ curl -s localhost:8379/readyz
{"status":"ready"}
$ curl -s localhost:8379/metrics
...
hypercache_dist_ready 1
...
\`\`\`

## Prometheus

Scrape \`GET /metrics\` on every node, including edge nodes. Each node reports only its own metrics, so
aggregate them in your queries. An edge node with [several workers](edge-nodes.md#use-several-cores) reports all of them, with the
label \`worker\`.

If the node has a token or password, Prometheus must send the \`http-metrics-token\`, as shown below. Otherwise the
endpoint accepts only local connections.

\`\`\`yaml not-run prometheus
scrape_configs:
  - job_name: hypercache
    authorization: { credentials_file: /etc/prometheus/hypercache-token }
    static_configs:
      - targets: [cache-1:8379, cache-2:8379, cache-3:8379]
\`\`\`

## Grafana dashboard

In Grafana, choose **Dashboards > New > Import** and upload [dashboard.json](../../examples/monitoring/dashboard.json). It
shows requests, nodes, replication and reply caches for one Prometheus job.
Its queries are tested, but it has not been tried in Grafana.

## Alerts

Add [alerts.yml](../../examples/monitoring/alerts.yml) to \`rule_files\`, as in the example
[prometheus.yml](../../examples/monitoring/prometheus.yml). Each alert below links to its runbook.

| Alert | Severity | Fires after | Description |
|---|---|---|---|
${ALERTS.map(alertLine).join('\n')}

## Metrics reference

All metric names have the prefix \`${METRIC_PREFIX}\`, which the tables omit.

### Node metrics

${tableOf([...nodeMetrics, ...diskMetrics, WORKER_UP])}

### Cluster and replication metrics

${tableOf(meshMetrics)}
`
}

function tableOf(metrics: readonly MetricDescription[]): string {
  const lines = metrics.map(({ help, kind, name }) => `| \`${name}\` | ${kind} | ${help} |`)
  return ['| Name | Type | Description |', '|---|---|---|', ...lines].join('\n')
}

function alertLine({ alert, annotations: { runbook, summary }, for: duration, labels }: Alert): string {
  return `| [${alert}](${posix.relative('docs/operations', runbook)}) | ${labels.severity} | ${duration ?? 'no delay'} | ${summary} |`
}
