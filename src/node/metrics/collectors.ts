/**
 * Turns metric definitions into prom-client collectors. They are filled from the node's own counters for each scrape, so
 * commands never call into prom-client.
 */
import { Counter, Gauge, Histogram, Registry } from 'prom-client'
import { METRIC_PREFIX, type MetricDescription, type Sample } from './metric.ts'

interface CollectorOptions {
  readonly name: string
  readonly help: string
  readonly labelNames: readonly string[]
  readonly registers: Registry[]
}

type ReadSamples = () => readonly Sample[]

/** Returns a registry for one scrape. The global registry is never used, because it belongs to the host application. */
export function createRegistry(
  descriptions: readonly MetricDescription[],
  samplesOf: (name: string) => readonly Sample[],
): Registry {
  const registry = new Registry()
  for (const { help, kind, labelNames = [], name } of descriptions) {
    const options = { name: METRIC_PREFIX + name, help, labelNames, registers: [] }
    registry.registerMetric(COLLECTORS[kind](options, () => samplesOf(name)))
  }
  return registry
}

const COLLECTORS = { counter, gauge, histogram }

function counter(options: CollectorOptions, read: ReadSamples): Counter {
  return new Counter({
    ...options,
    collect() {
      this.reset()
      for (const { labels = {}, value } of read()) this.inc(labels, value)
    },
  })
}

function gauge(options: CollectorOptions, read: ReadSamples): Gauge {
  return new Gauge({
    ...options,
    collect() {
      // An unlabeled gauge starts at 0, but a metric that does not apply to this node must have no sample.
      this.remove({})
      for (const { labels = {}, value } of read()) this.set(labels, value)
    },
  })
}

function histogram(options: CollectorOptions, read: ReadSamples): Histogram {
  return new AggregatedHistogram(options, read)
}

/**
 * A histogram whose buckets are already counted. prom-client only accepts single observations, and replaying them would
 * take one call per command ever served. So this overrides the method through which `get()` and the registry read a
 * histogram. That method is undocumented: the version of prom-client is pinned, and the metrics tests check the buckets.
 */
class AggregatedHistogram extends Histogram {
  readonly #options: CollectorOptions
  readonly #read: ReadSamples

  constructor(options: CollectorOptions, read: ReadSamples) {
    super(options)
    this.#options = options
    this.#read = read
  }

  getForPromString() {
    const { help, name } = this.#options
    const values = this.#read().map(({ labels = {}, suffix = '', value }) => ({
      metricName: name + suffix,
      labels,
      sharedLabels: {},
      value,
    }))
    return { name, help, type: 'histogram', aggregator: 'sum', values }
  }
}
