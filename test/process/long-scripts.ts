/* Long scripts: scripts that leave the main thread on any machine, and the steps that tests of them share. */
import assert from 'node:assert/strict'
import type { Argument, Reply } from '../support/reply.ts'
import type { RespSocket } from '../support/resp-socket.ts'

export const ENDLESS = 'while true do end'
/** A test that cannot end has found a defect. */
export const PATIENCE = { timeout: 120_000 }

/** Runs until `count` requests have got -BUSY since CONFIG RESETSTAT. So the test ends the script, and not a clock. */
export function untilBusyReplies(count: number): string {
  return `
    local function busy() return tonumber(redis.call('info', 'errorstats'):match('BUSY:count=(%d+)') or 0) end
    while busy() < ${count} do for i = 1, 1e5 do end end `
}

/** Repeats the request until it gets -BUSY. */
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
