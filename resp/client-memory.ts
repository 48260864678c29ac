/**
 * Limits the memory that all clients hold together: partial requests, requests in progress and unread replies.
 *
 * Pausing every client at the limit would deadlock, because a partial request is freed only by reading more of it. It
 * would also stop health checks. So there are three levels:
 *
 * 1. Below an eighth of the limit, nobody waits. The threshold is low because a request in progress is copied several
 *    times, for the store, the disk and each replica.
 * 2. Above it, large requests need a *permit*, and wait for one in arrival order. Small requests are unaffected. A
 *    permit lasts until the request is complete and its reply has been sent, so some client can always finish. A holder
 *    that makes no progress loses its permit, and keeps its memory. A client with a backlog of small requests or
 *    replies also needs a permit, but only until its backlog has drained.
 * 3. Above the limit, the clients that hold the most are disconnected, but only if the process is short of memory or
 *    a stalled client keeps others waiting. The total alone is not enough: it counts a message once per receiver,
 *    although they share one buffer.
 *
 * For example, the limit is 64 MB, and 100 clients each start to send 8 MB. After 8 MB in total, one of them gets a
 * permit, and the others' requests stay in their sockets. They are then read, run and answered one after the other.
 */

/** Requests and replies below this size never wait. */
export const largeRequestBytes = 64 * 1024
/** A permit is revoked unless `largeRequestBytes` are received or sent within this time. */
export const permitStallMs = 1000
/** The same while the client is waiting for the server. It exceeds the timeouts of requests that do not block. */
export const serverStallMs = 10_000
const THROTTLE_SHARE = 1 / 8
/** No further permit is granted while the current ones cover this share of the limit. */
const PERMITS_SHARE = 1 / 16
/** Above the limit, how much the total grows between calls of `isProcessNearLimit`, which is expensive. */
const RECHECK_BYTES = 1024 * 1024

export interface ClientMemoryPorts {
  isProcessNearLimit(): boolean
  onEvicted(count: number, largestAddress: string): void
}

/** The connection to which an account belongs. */
export interface AccountOwner {
  readonly remoteAddress: string
  readonly isEvictable: boolean
  /** True if it is not the client's turn to send or to read. */
  readonly isWaitingForServer: boolean
  /** Closes the connection. */
  evict(): void
}

export interface PermitWaiter {
  /** The waiter must later call `acquire` again, or `cancelWait`, but not from within this call. */
  onPermitAvailable(): void
}

/** The memory of one client. Only `ClientMemory` changes it. */
export class MemoryAccount {
  readonly owner: AccountOwner
  bytes = 0
  /** The part of `bytes` that is freed without further input: requests in progress and unread replies. */
  outputBytes = 0
  permit: Permit | null = null
  isClosed = false

  constructor(owner: AccountOwner) {
    this.owner = owner
  }
}

interface Permit {
  /** What the request is expected to need, or 0 once it has run. */
  expectedBytes: number
  /** Output that the client held before this permit. */
  earlierOutputBytes: number
  /** This permit's part of the total. */
  bytes: number
  progressBytes: number
  stalledMs: number
}

export class ClientMemory {
  usedBytes = 0
  /** True while large requests need a permit. */
  isThrottling = false
  /** The number of requests that had to wait. */
  delayedCount = 0
  readonly #ports: ClientMemoryPorts
  readonly #accounts = new Set<MemoryAccount>()
  readonly #holders = new Set<MemoryAccount>()
  #waiters = new Map<MemoryAccount, PermitWaiter>()
  #limitBytes = Number.POSITIVE_INFINITY
  #permitsBytes = 0
  #recheckAtBytes = 0

  constructor(ports: ClientMemoryPorts = { isProcessNearLimit: () => true, onEvicted() {} }) {
    this.#ports = ports
  }

  get limitBytes(): number {
    return this.#limitBytes
  }

  get isExhausted(): boolean {
    return this.usedBytes > this.#limitBytes
  }

  get waitingCount(): number {
    return this.#waiters.size
  }

  setLimit(bytes: number): void {
    this.#limitBytes = bytes
    this.#onChanged()
  }

  open(owner: AccountOwner): MemoryAccount {
    const account = new MemoryAccount(owner)
    this.#accounts.add(account)
    return account
  }

  close(account: MemoryAccount): void {
    if (account.isClosed) return
    account.isClosed = true
    this.usedBytes -= account.bytes
    this.#accounts.delete(account)
    this.#waiters.delete(account)
    this.#release(account)
    this.#onChanged()
  }

  /** Records a change of the client's memory. May disconnect any client, including this one. */
  add(account: MemoryAccount, inputBytes: number, outputBytes: number): void {
    if (account.isClosed) return
    account.bytes += inputBytes + outputBytes
    account.outputBytes += outputBytes
    this.usedBytes += inputBytes + outputBytes
    if (account.permit !== null) {
      account.permit.progressBytes += Math.abs(inputBytes + outputBytes)
      this.#updatePermit(account, account.permit)
    }
    const hasDrained =
      account.outputBytes < largeRequestBytes && account.outputBytes - outputBytes >= largeRequestBytes
    if (hasDrained) this.#waiters.get(account)?.onPermitAvailable()
    this.#onChanged()
    if (this.isExhausted && this.usedBytes >= this.#recheckAtBytes) this.#evictIfNecessary(false)
  }

  /**
   * Returns whether the client may receive or run a request that needs about `bytes`. If not, the client is queued, or
   * keeps its place in the queue.
   */
  acquire(account: MemoryAccount, bytes: number, waiter: PermitWaiter): boolean {
    if (!this.isThrottling || account.isClosed) return true
    if (account.permit !== null && account.permit.expectedBytes > 0) return true
    // Small replies add up if the client does not read them.
    if (bytes < largeRequestBytes && account.outputBytes < largeRequestBytes) return true
    const [first = account] = this.#waiters.keys()
    if (first !== account || !this.#hasFreePermit()) {
      if (!this.#waiters.has(account)) this.delayedCount++
      this.#waiters.set(account, waiter)
      return false
    }
    const earlierOutputBytes = account.outputBytes
    account.permit ??= { expectedBytes: 0, earlierOutputBytes, bytes: 0, progressBytes: 0, stalledMs: 0 }
    account.permit.expectedBytes = Math.max(1, bytes)
    this.#holders.add(account)
    this.#updatePermit(account, account.permit)
    this.cancelWait(account)
    return true
  }

  /** The request has run, and its output is recorded. The permit ends when that has been sent. */
  onRequestDone(account: MemoryAccount): void {
    if (account.permit === null) return
    account.permit.expectedBytes = 0
    this.#updatePermit(account, account.permit)
    this.#onChanged()
  }

  cancelWait(account: MemoryAccount): void {
    if (this.#waiters.size > 0 && this.#waiters.delete(account)) this.#onChanged()
  }

  /** `tickMs` is the nominal interval, so that a pause of this process does not count against its clients. */
  onTick(tickMs: number): void {
    const blocksOthers = this.#revokeStalled(tickMs) && this.#waiters.size > 0
    // Clients that arrived with a stalled one have probably stalled too, and would each take a whole timeout.
    if (blocksOthers) this.#waiters = new Map([...this.#waiters].reverse())
    this.#recheckAtBytes = 0
    if (this.isExhausted) this.#evictIfNecessary(blocksOthers)
    this.#onChanged()
  }

  #hasFreePermit(): boolean {
    return this.#permitsBytes < this.#limitBytes * PERMITS_SHARE
  }

  /** Wakes only the first waiter, so that the actual size of each reply is known before the next request runs. */
  #onChanged(): void {
    this.isThrottling = this.usedBytes > this.#limitBytes * THROTTLE_SHARE
    if (this.#waiters.size === 0 || (this.isThrottling && !this.#hasFreePermit())) return
    const [first] = this.#waiters.values()
    first!.onPermitAvailable()
  }

  #updatePermit(account: MemoryAccount, permit: Permit): void {
    if (permit.expectedBytes === 0 && account.outputBytes < largeRequestBytes) return this.#release(account)
    permit.earlierOutputBytes = Math.min(permit.earlierOutputBytes, account.outputBytes)
    const bytes = permit.expectedBytes + account.outputBytes - permit.earlierOutputBytes
    this.#permitsBytes += bytes - permit.bytes
    permit.bytes = bytes
  }

  #release(account: MemoryAccount): void {
    if (account.permit === null) return
    this.#permitsBytes -= account.permit.bytes
    account.permit = null
    this.#holders.delete(account)
  }

  /** Returns whether any permit was revoked. */
  #revokeStalled(tickMs: number): boolean {
    const count = this.#holders.size
    for (const account of this.#holders) {
      const permit = account.permit!
      permit.stalledMs += tickMs
      const stalledMsMax = account.owner.isWaitingForServer ? serverStallMs : permitStallMs
      if (permit.progressBytes >= largeRequestBytes) permit.progressBytes = permit.stalledMs = 0
      else if (permit.stalledMs >= stalledMsMax) this.#release(account)
    }
    return this.#holders.size < count
  }

  #evictIfNecessary(blocksOthers: boolean): void {
    this.#recheckAtBytes = this.usedBytes + RECHECK_BYTES
    if (!blocksOthers && !this.#ports.isProcessNearLimit()) return
    const evictable = [...this.#accounts].filter(({ bytes, owner }) => bytes > 0 && owner.isEvictable)
    // The others must not be blamed for clients that are exempt.
    let excessBytes = evictable.reduce((sum, { bytes }) => sum + bytes, 0) - this.#limitBytes
    if (excessBytes <= 0) return
    evictable.sort((a, b) => b.bytes - a.bytes)
    let count = 0
    while (excessBytes > 0) excessBytes -= evictable[count++]!.bytes
    this.#ports.onEvicted(count, evictable[0]!.owner.remoteAddress)
    for (const account of evictable.slice(0, count)) {
      this.close(account)
      account.owner.evict()
    }
    this.#recheckAtBytes = this.usedBytes + RECHECK_BYTES
  }
}

/** Reports one component's current usage to an account. An HTTP connection and its session share an account. */
export class MemoryMeter {
  readonly account: MemoryAccount
  readonly #memory: ClientMemory
  #inputBytes = 0
  #outputBytes = 0

  constructor(memory: ClientMemory, account: MemoryAccount) {
    this.#memory = memory
    this.account = account
  }

  set(inputBytes: number, outputBytes: number): void {
    const inputChange = inputBytes - this.#inputBytes
    const outputChange = outputBytes - this.#outputBytes
    if (inputChange === 0 && outputChange === 0) return
    this.#inputBytes = inputBytes
    this.#outputBytes = outputBytes
    this.#memory.add(this.account, inputChange, outputChange)
  }
}
