/**
 * Candidates [Machine]: alive nodes that are no members yet. For each id only the latest life counts. A life that was
 * admitted, or that has a removal record, is no candidate any more.
 */
import type { MemberRecord } from '../member.ts'
import type { AgreementCounters } from './counters.ts'
import { isLifeOver, type Touched } from './merge.ts'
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
    if (known !== undefined && known.birth >= record.birth) return
    if (isLifeOver(state, record)) {
      this.#counters.candidatesRemoved++
      return
    }
    const former = this.byId.get(record.id)
    if (former !== undefined && former.birth > record.birth) return
    if (former === undefined && this.byId.size >= this.#countMax) {
      this.#counters.candidatesDropped++
      return
    }
    this.byId.set(record.id, record)
  }

  /** The members and removal records in `touched` have changed. */
  settle(touched: Touched, state: MeshState): void {
    if (this.byId.size === 0) return
    for (const id of touched.members) this.#settleOne(id, state)
    for (const id of touched.removals) this.#settleOne(id, state)
  }

  #settleOne(id: string, state: MeshState): void {
    const record = this.byId.get(id)
    if (record === undefined) return
    const isIn = (state.members.get(id)?.birth ?? -1) >= record.birth
    if (isIn || isLifeOver(state, record)) this.byId.delete(id)
  }
}
