/*
 * Scripts that run long enough to move off the main thread on any machine, and shared helpers for their tests.
 */
import assert from 'node:assert/strict'
import type { Argument, Reply } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

export const ENDLESS = 'while true do end'
/** A test that hits this timeout has found a bug. */
export const TEST_TIMEOUT = { timeout: 120_000 }

/**
 * Returns a script that runs until `count` requests have received -BUSY since CONFIG RESETSTAT, so the test, rather
 * than a timer, controls when it ends.
 */
export function untilBusyReplies(count: number): string {
  return `
    local function busy() return tonumber(redis.call('info', 'errorstats'):match('BUSY:count=(%d+)') or 0) end
    while busy() < ${count} do for i = 1, 1e5 do end end `
}

/**
 * Repeats the request until it gets -BUSY. In a mesh, first wait with PING at the node that runs the script. A request
 * with a key may run just before the script, and if its reply needs a quorum, it waits for the script to end.
 */
export async function untilBusy(client: RespSocket, ...request: Argument[]): Promise<string> {
  for (;;) {
    const { type, value } = await client.call(...(request.length === 0 ? ['PING'] : request))
    if (type === 'error' && String(value).startsWith('BUSY ')) return String(value)
    assert.ok(type !== 'error' && type !== 'closed', String(value))
  }
}

/** The values of a reply, without their types. */
export function plain({ value }: Reply): unknown {
  return typeof value === 'string' ? value : value.map(plain)
}

export async function text(client: RespSocket, ...request: Argument[]): Promise<string> {
  return String(plain(await client.call(...request)))
}
