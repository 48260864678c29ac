/**
 * Displays the progress, rate and estimated remaining time of a transfer step.
 */
import { formatDuration, pluralize } from '../../runtime/log/operator-log.ts'
import { ERASE_LINE, type Output, printable } from '../../runtime/log/terminal.ts'

/** Update intervals. A terminal redraws one line, while a log gets a new line each time and is updated less often. */
const [TERMINAL_MS, LOG_MS] = [500, 5000]

export class ProgressDisplay {
  readonly #output: Output
  #timer: NodeJS.Timeout | undefined

  constructor(output: Output) {
    this.#output = output
  }

  readonly log = (text: string): void => {
    this.#output.write(`${this.#output.isTTY ? ERASE_LINE : ''}${printable(text)}\n`)
  }

  /** Shows `line` until the next call, or until `stop`. */
  show(line: () => string): void {
    const { isTTY } = this.#output
    this.stop()
    const write = (): unknown => (isTTY ? this.#output.write(ERASE_LINE + line()) : this.log(line()))
    this.#timer = setInterval(write, isTTY ? TERMINAL_MS : LOG_MS)
  }

  stop(): void {
    clearInterval(this.#timer)
    if (this.#timer !== undefined && this.#output.isTTY) this.#output.write(ERASE_LINE)
    this.#timer = undefined
  }

  /** Shows the progress of a step that moves bytes. `verb` is in the past tense, such as "Uploaded". */
  countBytes(verb: string, totalBytes = 0): ByteMeter {
    return new ByteMeter(this, verb, totalBytes)
  }

  /**
   * Runs a step over about `total` keys, with `count` returning how many are done. `verb` is in the past tense, such as
   * "Copied".
   */
  async step(verb: string, total: number, count: () => number, run: () => Promise<unknown>): Promise<void> {
    let startMs = performance.now()
    const rate = (): number => Math.round((1000 * count()) / (performance.now() - startMs))
    // Start timing at the first key, because Redis waits a few seconds for other replicas before sending its snapshot.
    const waiting = setInterval(() => {
      if (count() === 0) startMs = performance.now() - 20
    }, 20)
    this.show(() => {
      if (count() === 0) return 'Waiting for the first keys.'
      const percent = Math.min(99, Math.floor((100 * count()) / total))
      const leftMs = (1000 * Math.max(0, total - count())) / Math.max(1, rate())
      return `${verb} ${pluralize(count(), 'key')} (${percent} %), ${pluralize(rate(), 'key')} per second, ${formatDuration(leftMs)} left.`
    })
    await run().finally(() => clearInterval(waiting))
    this.stop()
    const time = formatDuration(performance.now() - startMs)
    this.log(`${verb} ${pluralize(count(), 'key')} in ${time}, ${pluralize(rate(), 'key')} per second.`)
  }
}

class ByteMeter {
  byteCount = 0
  /** 0 if it is unknown. */
  totalBytes: number
  readonly #display: ProgressDisplay
  readonly #verb: string
  readonly #startMs = performance.now()

  constructor(display: ProgressDisplay, verb: string, totalBytes: number) {
    this.#display = display
    this.#verb = verb
    this.totalBytes = totalBytes
    display.show(() => {
      const percent = Math.floor((100 * this.byteCount) / this.totalBytes)
      return this.totalBytes === 0 ? `${this.#text()}.` : `${this.#text()} (${percent} %).`
    })
  }

  #text(): string {
    return `${this.#verb} ${pluralize(this.byteCount, 'byte')}`
  }

  /** Counts the chunks as they pass. */
  async *count(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const bytes of chunks) {
      this.byteCount += bytes.length
      yield bytes
    }
  }

  finish(): void {
    this.#display.stop()
    this.#display.log(`${this.#text()} in ${formatDuration(performance.now() - this.#startMs)}.`)
  }
}
