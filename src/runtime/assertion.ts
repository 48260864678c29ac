/**
 * Assertions that stop a node when one of its invariants is violated.
 *
 * A node with a wrong term or count could acknowledge a write that it later loses. The mesh tolerates a node that
 * stops, but not one that keeps running with corrupt state, so assertions are always enabled. Write them like this:
 *
 *     if (term <= promised) assertionFailed('The promised term must increase.', { slot, term, promised })
 *
 * While the invariant holds, this costs one comparison and does not allocate.
 *
 * Never assert on input from a client or peer, including terms. Validate and refuse it instead: every replica receives
 * the same request or replicated change, so an assertion would stop all of them.
 */

/** Diagnostic values for a failure. They are logged, so never include client keys or values. */
export type AssertionState = Readonly<Record<string, number | string | boolean | null | undefined>>

export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure'
}

/** Also true for failures in the gossip library, which has its own class. */
export function isAssertionFailure(error: unknown): boolean {
  return error instanceof Error && error.name === 'AssertionFailure'
}

/** `invariant` describes what should have been true. */
export function assertionFailed(invariant: string, state: AssertionState = {}): never {
  throw new AssertionFailure(`${invariant} State: ${JSON.stringify(state)}`)
}

/** Receives errors caught by a component, so that the node's owner decides in one place whether to keep running. */
export type OnError = (what: string, error: unknown) => void

/** Wraps an event loop callback so that an exception stops only the node, not its host process. */
export type Guard = <A = void, B = void, C = void>(
  run: (a: A, b: B, c: C) => void,
) => (a: A, b: B, c: C) => void

export function guardOf(onFailure: (error: unknown) => void): Guard {
  return (run) => (a, b, c) => {
    try {
      run(a, b, c)
    } catch (error) {
      onFailure(error)
    }
  }
}

export const unguarded: Guard = (run) => run
