/**
 * Tracks live nodes that are not yet members. Only the latest generation of each id is kept, and it is dropped once it
 * is admitted or recorded as removed.
 */
import type { MemberRecord } from '../member.ts'
import type { AgreementCounters } from './counters.ts'
import { hasGenerationEnded, type Touched } from './merge.ts'
import type { MeshState } from './mesh-state.ts'

export class Candidates {
  readonly byId = new Map<string, MemberRecord>()
  readonly #countMax: number
  readonly #counters: AgreementCounters

  constructor(countMax: number, counters: AgreementCounters) {
    this.#countMax = countMax
    this.#counters = counters
  }

  add(record: MemberRecord, state: MeshState): void {
    const known = state.members.get(record.id)
    if (known !== undefined && known.generation >= record.generation) return
    if (hasGenerationEnded(state, record)) {
      this.#counters.candidatesRemoved++
      return
    }
    const former = this.byId.get(record.id)
    if (former !== undefined && former.generation > record.generation) return
    if (former === undefined && this.byId.size >= this.#countMax) {
      this.#counters.candidatesDropped++
      return
    }
    this.byId.set(record.id, record)
  }

  /** Drops the candidates among the changed ids (`touched`) that have been admitted or removed. */
  prune(touched: Touched, state: MeshState): void {
    if (this.byId.size === 0) return
    for (const id of touched.members) this.#pruneOne(id, state)
    for (const id of touched.removals) this.#pruneOne(id, state)
  }

  #pruneOne(id: string, state: MeshState): void {
    const record = this.byId.get(id)
    if (record === undefined) return
    const isAdmitted = (state.members.get(id)?.generation ?? -1) >= record.generation
    if (isAdmitted || hasGenerationEnded(state, record)) this.byId.delete(id)
  }
}
