/**
 * A cut is a range boundary: a position between two elements of a sorted set, defined by a score, a member, both, or
 * neither (front and back). A range command uses two cuts and the number of elements below each.
 *
 * An element equal to the bound is below the cut only if the cut is inclusive. A cut does not own its bytes, so set it
 * again before each use.
 */
const NO_BYTES: Uint8Array = new Uint8Array(0)

export class Cut {
  usesScore = false
  score = 0
  usesName = false
  bytes: Uint8Array = NO_BYTES
  start = 0
  end = 0
  isInclusive = false

  atFront(): void {
    this.#set(false, 0, false, NO_BYTES, 0, 0, false)
  }

  release(): void {
    this.atFront()
  }

  atBack(): void {
    this.#set(false, 0, false, NO_BYTES, 0, 0, true)
  }

  atScore(score: number, isInclusive: boolean): void {
    this.#set(true, score, false, NO_BYTES, 0, 0, isInclusive)
  }

  /** Only for sets in which all scores are equal. */
  atName(bytes: Uint8Array, start: number, end: number, isInclusive: boolean): void {
    this.#set(false, 0, true, bytes, start, end, isInclusive)
  }

  atElement(score: number, bytes: Uint8Array, start: number, end: number, isInclusive: boolean): void {
    this.#set(true, score, true, bytes, start, end, isInclusive)
  }

  /** True if the element lies below the cut. */
  isAbove(score: number, bytes: Uint8Array, start: number, length: number): boolean {
    if (this.usesScore && score !== this.score) return score < this.score
    if (!this.usesName) return this.isInclusive
    return this.isAboveName(bytes, start, length)
  }

  /** Like `isAbove` for equal scores: members compare as bytes, a prefix comes first. */
  isAboveName(bytes: Uint8Array, start: number, length: number): boolean {
    const bound = this.bytes
    const from = this.start
    const boundLength = this.end - from
    const shared = Math.min(length, boundLength)
    for (let i = 0; i < shared; i++) {
      const difference = bytes[start + i]! - bound[from + i]!
      if (difference !== 0) return difference < 0
    }
    return length === boundLength ? this.isInclusive : length < boundLength
  }

  #set(
    usesScore: boolean,
    score: number,
    usesName: boolean,
    bytes: Uint8Array,
    start: number,
    end: number,
    isInclusive: boolean,
  ): void {
    this.usesScore = usesScore
    this.score = score
    this.usesName = usesName
    this.bytes = bytes
    this.start = start
    this.end = end
    this.isInclusive = isInclusive
  }
}
