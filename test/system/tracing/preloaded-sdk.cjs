/*
 * An OpenTelemetry SDK, preloaded as an operator would. It exports only when flushed, and prints the span names.
 */
const { writeSync } = require('node:fs')

if (process.env.WITH_SDK === 'yes') {
  const { BatchSpanProcessor, TracerProvider } = require('@opentelemetry/sdk-trace')
  const exporter = {
    export(spans, done) {
      for (const { name } of spans) writeSync(1, `exported ${name}\n`)
      done({ code: 0 })
    },
  }
  const spanProcessors = [new BatchSpanProcessor({ exporter, scheduledDelayMillis: 3_600_000 })]
  require('@opentelemetry/api').trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }))
}

process.on('exit', () => {
  writeSync(1, `API loaded: ${Object.keys(require.cache).some((path) => /opentelemetry.api/.test(path))}\n`)
})
