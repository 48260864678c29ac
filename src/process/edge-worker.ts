/**
 * Connects a worker of an edge node to its supervisor (run-workers.ts). A client cannot choose its worker, so whatever it does
 * to "the node" must reach all of them.
 */
import { isReplicatedDirective } from '../config/directive.ts'
import { findDirective } from '../config/directives.ts'
import type { WorkerSamples } from '../node/metrics/metric.ts'
import { collectSamples, type Exposition, scrapeWorkers } from '../node/metrics/metrics.ts'
import type { Node } from '../node/standalone/node.ts'
import type { FromWorker, ToWorker } from './worker-messages.ts'

export class EdgeWorker {
  readonly #node: Node
  readonly #scrapes: ((workers: readonly (WorkerSamples | null)[]) => void)[] = []
  /** Own `config` messages without a reply. Until then, the supervisor's values may be older than this worker's. */
  #unconfirmedCount = 0
  #isApplyingConfig = false

  constructor(node: Node) {
    this.#node = node
    process.on('message', (message) => this.#onMessage(message as ToWorker))
    node.state.config.onSet = (pairs) => this.#onConfigSet(pairs)
    this.#shareConfig([])
  }

  readonly scrape = (): Promise<Exposition> => {
    if (this.#scrapes.length === 0) sendToSupervisor({ kind: 'scrape' })
    return new Promise<readonly (WorkerSamples | null)[]>((resolve) => this.#scrapes.push(resolve)).then(
      scrapeWorkers,
    )
  }

  #onMessage(message: ToWorker): void {
    const { state, table } = this.#node
    switch (message.kind) {
      case 'config':
        if (message.isReply) this.#unconfirmedCount--
        if (this.#unconfirmedCount === 0) this.#applyConfig(message.pairs)
        return
      case 'collect':
        return sendToSupervisor({ kind: 'samples', samples: collectSamples(state, table) })
      case 'scraped':
        for (const resolve of this.#scrapes.splice(0)) resolve(message.workers)
    }
  }

  /** The mesh itself replicates the directives that are not per node. */
  #onConfigSet(pairs: readonly string[]): void {
    if (this.#isApplyingConfig) return
    const perNode: string[] = []
    for (let at = 0; at < pairs.length; at += 2) {
      const directive = findDirective(pairs[at]!)!
      if (!isReplicatedDirective(directive)) perNode.push(directive.name, pairs[at + 1]!)
    }
    if (perNode.length > 0) this.#shareConfig(perNode)
  }

  #shareConfig(pairs: readonly string[]): void {
    this.#unconfirmedCount++
    sendToSupervisor({ kind: 'config', pairs })
  }

  #applyConfig(pairs: readonly string[]): void {
    const { config, log } = this.#node.state
    this.#isApplyingConfig = true
    const problem = config.setMany(pairs, true)
    this.#isApplyingConfig = false
    if (problem !== undefined)
      log.warning("this worker cannot apply another worker's CONFIG SET", { problem })
  }
}

/** Sending fails only if the supervisor has exited, which ends this process too. */
export function sendToSupervisor(message: FromWorker): void {
  process.send!(message, undefined, undefined, () => {})
}
