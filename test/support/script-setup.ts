/*
 * What the command-line tests that start real nodes do first.
 */
import { constants } from 'node:os'

/** Exits with 0 after printing the help, and with 2 if `parse` throws. */
export function optionsOrExit<Options>(parse: (args: string[]) => Options | 'help', help: string): Options {
  try {
    const options = parse(process.argv.slice(2))
    if (options !== 'help') return options
    console.log(help)
    process.exit(0)
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${help}`)
    process.exit(2)
  }
}

/** The nodes are killed on `exit`, which a fatal signal would skip. A paused node would then stay forever. */
export function exitOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => process.exit(128 + constants.signals[signal]))
}
