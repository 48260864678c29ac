/**
 * Assertion [Rule]: stops a node whose own state has become impossible.
 *
 * A node with a wrong term or a wrong count could confirm a write that it will lose. The mesh survives a node that stops,
 * but not one that goes on with wrong state. So assertions are always on. Write one like this:
 *
 *     if (term <= promised) assertionFailed('A promise only rises.', { slot, term, promised })
 *
 * While the rule holds this costs one comparison, and allocates nothing.
 *
 * Never assert what a client or a peer has sent, terms included. Check it, and refuse it: every copy gets the same
 * request or effect, so an assertion on it would stop all of them.
 */

/** The values that explain a failure. Keys and values of clients do not belong here, because this goes to the log. */
export type AssertionState = Readonly<Record<string, number | string | boolean | null | undefined>>

export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure'
}

/** The rule is a sentence that says what should be true. */
export function assertionFailed(rule: string, state: AssertionState = {}): never {
  throw new AssertionFailure(`${rule} State: ${JSON.stringify(state)}`)
}

/** Gets an error that a part has caught. The owner of the node decides in one place whether the node goes on. */
export type OnError = (what: string, error: unknown) => void

/** Wraps a callback that the event loop calls: what it throws ends one node, and not the process that hosts the node. */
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
