/*
 * Joins two streams that a test can still pause or inspect into one connection.
 */
import { Duplex, type Readable, type Writable } from 'node:stream'

/** Node.js documents this form of `Duplex.from`, but `@types/node` lacks it. */
export function duplexOf(halves: { readable: Readable; writable: Writable }): Duplex {
  return Duplex.from(halves as never)
}
