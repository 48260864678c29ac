/**
 * Implements memcached-style leases, which give one client the right to compute a key's value. The lease is appended to
 * the key's old value, so a SET or DEL from any client revokes it and the holder's result is not stored.
 *
 *   old value | token (32) | lease expiry (16) | old value's expiry, 0 if no old value (16) | marker (16)
 *
 * Times are in milliseconds on the primary's clock. The result is stored as a plain value.
 */

/** The first byte never occurs in valid UTF-8. */
const LEASE_MARKER = '\xc1hypercache-wrap'
const LEASE_BYTES = 80
const TIME_BYTES = 16
export const TOKEN_BYTES = 32

/**
 * `stored`: the key has a value that needs no computation. `taken`: another client has the lease. `lost`: the caller no
 * longer has it.
 */
export type LeaseReply = 'ok' | 'stored' | 'taken' | 'lost'
export type LeaseStep = 'acquire' | 'renew' | 'store' | 'release'

/**
 * The arguments are the step, the token and the step's own arguments: `leaseMs staleMs` for acquire, `leaseMs` for
 * renew, `ttlMs value` for store, and none for release. Every step is idempotent.
 */
export const LEASE_SCRIPT = `
local key, step, token, ms = KEYS[1], ARGV[1], ARGV[2], ARGV[3]
local mark = '\\193${LEASE_MARKER.slice(1)}'
local lease = redis.call('GETRANGE', key, -80, -1)
local isLeased = lease:sub(65) == mark
local isMine = isLeased and lease:sub(1, 32) == token
if step ~= 'acquire' and not isMine then return 'lost' end
if step == 'release' then
  redis.call('DEL', key)
elseif step == 'store' then
  redis.call('SET', key, ARGV[4])
  if ms ~= '0' then redis.call('PEXPIRE', key, ms) end
else
  local time = redis.call('TIME')
  local now = time[1] * 1000 + math.floor(time[2] / 1000)
  local at, expiry = redis.call('STRLEN', key), 0
  if isLeased then
    if not isMine and tonumber(lease:sub(33, 48)) > now then return 'taken' end
    at, expiry = at - 80, tonumber(lease:sub(49, 64))
  else
    local left = redis.call('PTTL', key)
    if left == -1 or left > tonumber(ARGV[4]) then return 'stored' end
    if left > 0 then expiry = now + left end
  end
  redis.call('SETRANGE', key, at, token .. string.format('%016.0f%016.0f', now + ms, expiry) .. mark)
  redis.call('PEXPIREAT', key, string.format('%.0f', math.max(now + ms, expiry)))
end
return 'ok'`

export function isLeased(stored: Buffer): boolean {
  const at = stored.length - LEASE_MARKER.length
  return (
    stored.length >= LEASE_BYTES &&
    stored[at] === LEASE_MARKER.charCodeAt(0) &&
    stored.toString('latin1', at) === LEASE_MARKER
  )
}

/**
 * Strips the lease from a stored value. Returns null if the old value has expired and only the lease keeps the key
 * alive.
 */
export function stripLease(stored: Buffer | null, wallMs: () => number): Buffer | null {
  if (stored === null || !isLeased(stored)) return stored
  const end = stored.length - LEASE_MARKER.length
  return Number(stored.toString('latin1', end - TIME_BYTES, end)) > wallMs()
    ? stored.subarray(0, -LEASE_BYTES)
    : null
}
