/*
 * Generates the monitoring documentation page from the metric definitions. A test compares the output with the
 * checked-in file.
 */
import { meshMetrics } from '../../../src/metrics/mesh-metrics.ts'
import { METRIC_PREFIX, type Metric } from '../../../src/metrics/metric.ts'
import { diskMetrics, nodeMetrics } from '../../../src/metrics/node-metrics.ts'
import { ALERTS, type Alert } from './alert-rules.ts'

export function metricsPage(): string {
  return `# Monitoring

Five things tell how a mesh is doing:

- **[The web page](web-ui.md)** of any node shows the whole mesh.
- **Health over HTTP**: \`/readyz\` answers 200 when the node serves clients ([HTTP](../use/http.md)). Use it for load balancers and containers.
- **Metrics** for Prometheus: this page.
- **Traces** of single requests across the nodes: [tracing](tracing.md).
- **Commands and the log**, when you look for a cause: [when something is wrong](troubleshooting/README.md).

\`\`\`console
$ curl -s localhost:8379/readyz
{"status":"ready"}
$ curl -s localhost:8379/metrics
...
hypercache_dist_ready 1
...
\`\`\`

## Prometheus

\`GET /metrics\` on the HTTP port (port + 2000) answers in the text format of Prometheus. If the node has a token or a password,
Prometheus has to send the \`http-metrics-token\`, as here. Otherwise Prometheus has to run on the same machine.

\`\`\`yaml not-run prometheus
scrape_configs:
  - job_name: hypercache
    authorization: { credentials_file: /etc/prometheus/hypercache-token }
    static_configs:
      - targets: [cache-1:8379, cache-2:8379, cache-3:8379]
\`\`\`

Each node reports itself. Sums over the mesh are made in Prometheus. All names begin with \`${METRIC_PREFIX}\`, which is left out
in the tables below.

## Dashboard

In Grafana, choose Dashboards, New, Import, and upload [dashboard.json](../../../examples/monitoring/dashboard.json). It shows
requests, nodes and replication of one Prometheus job. Its queries are tested; it has not been opened in Grafana yet.

## What deserves an alert

Add [alerts.yml](../../../examples/monitoring/alerts.yml) to the \`rule_files\` of Prometheus, as
[prometheus.yml](../../../examples/monitoring/prometheus.yml) does. Each name below links to the page that says what to do.

| Alert | Severity | After | Means |
|---|---|---|---|
${ALERTS.map(alertLine).join('\n')}

The tables are made from \`src/metrics/\`, and \`test/system/metrics/metrics.test.ts\` fails when they differ.

## Every node

${tableOf([...nodeMetrics, ...diskMetrics])}

## Nodes of a mesh

${tableOf(meshMetrics)}
`
}

function tableOf(metrics: readonly Metric[]): string {
  const lines = metrics.map(({ help, kind, name }) => `| \`${name}\` | ${kind} | ${help} |`)
  return ['| Name | Kind | What it says |', '|---|---|---|', ...lines].join('\n')
}

function alertLine({ alert, annotations: { runbook, summary }, for: duration, labels }: Alert): string {
  return `| [${alert}](${runbook.replace('docs/operations/', '')}) | ${labels.severity} | ${duration ?? 'at once'} | ${summary} |`
}
