/*
 * What the counting process and the probe in each node say to each other, over a Unix socket.
 *
 * A command is two doubles: its code and an argument. Each gets one line of JSON in reply. The probe's first line is its node's name.
 */

/** The environment variable with the path of the socket. */
export const SOCKET_VARIABLE = 'BUDGETS_SOCKET'

export const COMMANDS = {
  /** Moves the clock to the argument, and lets the node finish its work. Replies with the socket writes so far. */
  advance: 0,
  /** Replies with the bytes allocated on the V8 heap since the last time. */
  takeAllocatedBytes: 1,
  startCountingCalls: 2,
  /** Replies with the `Tally` of calls since the last time. */
  takeCalls: 3,
  startSamplingAllocations: 4,
  /** Stops sampling, and replies with the `Tally` of bytes. */
  takeAllocations: 5,
} as const

export type Command = keyof typeof COMMANDS

/** Amounts by function. */
export type Tally = Record<string, number>
