// tracing.mjs: sends the spans of a node to the collector in OTEL_EXPORTER_OTLP_ENDPOINT.
import { isMainThread } from 'node:worker_threads'

// Node.js runs this file in each thread. Only the main thread makes spans.
if (isMainThread) {
  const { NodeSDK } = await import('@opentelemetry/sdk-node')
  new NodeSDK({ serviceName: 'hypercache' }).start()
}
