/**
 * Assertions for the library's invariants. A member with a corrupt view could down healthy nodes, so the application
 * must stop it after a failure. Never assert on packets or the wall clock: one bad gossip message would stop every
 * member.
 */

/** The library cannot import src/runtime/assertion.ts, which recognizes this error by its name. */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure'
}

/** `invariant` describes what should have been true. */
export function assertionFailed(
  invariant: string,
  state: Readonly<Record<string, number | string | undefined>> = {},
): never {
  throw new AssertionFailure(`${invariant} State: ${JSON.stringify(state)}`)
}
