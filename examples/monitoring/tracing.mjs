// tracing.mjs: sends the spans of a node to the collector in OTEL_EXPORTER_OTLP_ENDPOINT.
import { isMainThread } from 'node:worker_threads'

// Node.js runs this file in each thread. Only the main thread creates spans.
if (isMainThread) {
  // The default detector `process` would send the command line, with any password in it.
  process.env.OTEL_NODE_RESOURCE_DETECTORS = 'env,host'
  const { NodeSDK } = await import('@opentelemetry/sdk-node')
  new NodeSDK({ serviceName: 'hypercache' }).start()
}
