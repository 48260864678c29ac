/*
 * How a request is represented in a history. Real clients (test/jepsen) use this too, so it must not import the simulator.
 */

const READS: ReadonlySet<string> = new Set([
  'GET',
  'HGET',
  'SMEMBERS',
  'LRANGE',
  'XRANGE',
  'LLEN',
  'MGET',
  'EVAL_RO',
  'MULTI',
  'EXEC',
])

/** Represents a transaction as one request whose elements are complete commands. Its reply is the EXEC reply. */
export function transactionOf(commands: readonly string[]): string[] {
  return ['MULTI', ...commands, 'EXEC']
}

export function commandsOf(args: readonly string[]): readonly (readonly string[])[] {
  return args[0] === 'MULTI' ? args.map((command) => command.split(' ')) : [args]
}

export function isWriteRequest(args: readonly string[]): boolean {
  return commandsOf(args).some(([name]) => !READS.has(name!))
}
