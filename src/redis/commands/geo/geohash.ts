/**
 * Encodes geographic points as sorted-set scores. At step n the grid has 2^n rows and columns. A point's score
 * interleaves the bits of its row and column at step 26, so every cell at any step is a contiguous score range.
 *
 * The constants and order of operations match Redis, because both servers must produce identical scores.
 */
export const LATITUDE_MAX = 85.05112878
export const LONGITUDE_MAX = 180
const STEP_MAX = 26
const EARTH_RADIUS_M = 6372797.560856
const MERCATOR_MAX_M = 20037726.37
const RADIANS = Math.PI / 180
const ALPHABET = '0123456789bcdefghjkmnpqrstuvwxyz'

export class GeoPoint {
  longitude = 0
  latitude = 0

  get score(): number {
    return scoreOfCell(
      indexOf(this.latitude, LATITUDE_MAX, STEP_MAX),
      indexOf(this.longitude, LONGITUDE_MAX, STEP_MAX),
    )
  }

  /** Decodes a score to the center of its cell. Must accept any score, since ZADD can write to the same set. */
  setScore(score: number): this {
    // Redis casts the score to uint64; this reproduces the x86-64 behavior. Splitting a negative number into halves is
    // exact.
    const bits = score >= 2 ** 64 ? 0 : Math.max(Math.trunc(score), -(2 ** 63))
    const high = Math.floor(bits / 2 ** 32)
    const low = bits - high * 2 ** 32
    this.latitude = centerOf(evenBits(high) * 65536 + evenBits(low), LATITUDE_MAX)
    this.longitude = centerOf(evenBits(high >>> 1) * 65536 + evenBits(low >>> 1), LONGITUDE_MAX)
    return this
  }

  /** The standard geohash string, which uses the full latitude range of -90 to 90. Its last character is always 0. */
  get text(): string {
    const bits = scoreOfCell(
      indexOf(this.latitude, 90, STEP_MAX),
      indexOf(this.longitude, LONGITUDE_MAX, STEP_MAX),
    )
    let text = ''
    for (let unit = 2 ** (2 * STEP_MAX - 5); unit > 1; unit /= 32) text += ALPHABET[(bits / unit) & 31]
    return `${text}0`
  }

  /** Haversine distance in meters. */
  distanceTo(longitude: number, latitude: number): number {
    const v = Math.sin((longitude * RADIANS - this.longitude * RADIANS) / 2)
    if (v === 0) return EARTH_RADIUS_M * Math.abs(latitude * RADIANS - this.latitude * RADIANS)
    const u = Math.sin((latitude * RADIANS - this.latitude * RADIANS) / 2)
    const a = u * u + Math.cos(this.latitude * RADIANS) * Math.cos(latitude * RADIANS) * v * v
    return 2 * EARTH_RADIUS_M * Math.asin(Math.sqrt(a))
  }
}

/** Row and column offsets from the center cell to the searched cells, in result order. */
const ROWS = [0, 1, -1, 0, 0, 1, 1, -1, -1]
const COLUMNS = [0, 0, 0, 1, -1, 1, -1, 1, -1]

/** A circle or box around a point. */
export class Area {
  readonly center = new GeoPoint()
  isBox = false
  /** In meters. For a circle, both equal the radius. */
  halfWidth = 0
  halfHeight = 0
  /** Set by `cover`: the lowest score of each of up to nine cells, and the number of scores per cell. */
  readonly cells = new Float64Array(ROWS.length)
  cellCount = 0
  cellSize = 0

  /** Returns the point's distance from the center, or -1 if it is outside the area. */
  distanceIfInside(point: GeoPoint): number {
    const { center, halfHeight, halfWidth, isBox } = this
    if (
      EARTH_RADIUS_M * Math.abs(center.latitude * RADIANS - point.latitude * RADIANS) >
      halfHeight + (isBox ? 0 : 1)
    )
      return -1
    if (isBox && point.distanceTo(center.longitude, point.latitude) > halfWidth) return -1
    const distance = center.distanceTo(point.longitude, point.latitude)
    return !isBox && distance > halfWidth ? -1 : distance
  }

  /** Selects the cells that cover the area: the center cell and any neighbors that the area overlaps. */
  cover(): void {
    const { latitude, longitude } = this.center
    const latitudeExtent = this.halfHeight / EARTH_RADIUS_M / RADIANS
    const poleward = latitude < 0 ? latitude - latitudeExtent : latitude + latitudeExtent
    const longitudeExtent = this.halfWidth / EARTH_RADIUS_M / Math.cos(poleward * RADIANS) / RADIANS
    let step = this.#estimateStep()
    const isTooFine =
      exceedsNeighbors(latitude, latitudeExtent, LATITUDE_MAX, step) ||
      exceedsNeighbors(longitude, longitudeExtent, LONGITUDE_MAX, step)
    if (isTooFine && step > 1) step--
    const row = indexOf(latitude, LATITUDE_MAX, step)
    const column = indexOf(longitude, LONGITUDE_MAX, step)
    this.cellSize = 4 ** (STEP_MAX - step)
    this.cellCount = 0
    for (let i = 0; i < ROWS.length; i++) {
      const up = ROWS[i]!
      const right = COLUMNS[i]!
      const isNeeded =
        overlapsNeighbor(latitude + up * latitudeExtent, row, up, LATITUDE_MAX, step) &&
        overlapsNeighbor(longitude + right * longitudeExtent, column, right, LONGITUDE_MAX, step)
      if (!isNeeded) continue
      const first =
        scoreOfCell(neighborIndex(row, up, step), neighborIndex(column, right, step)) * this.cellSize
      // On a 2x2 grid, some neighbors wrap around to the same cell.
      if (this.cellCount === 0 || this.cells.lastIndexOf(first, this.cellCount - 1) === -1)
        this.cells[this.cellCount++] = first
    }
  }

  #estimateStep(): number {
    const { halfHeight, halfWidth } = this
    let extent = this.isBox ? Math.sqrt(halfWidth * halfWidth + halfHeight * halfHeight) : halfWidth
    if (extent === 0) return STEP_MAX
    let step = -1
    for (; extent < MERCATOR_MAX_M; extent *= 2) step++
    // Cells are narrower near the poles.
    const latitude = Math.abs(this.center.latitude)
    return Math.max(1, Math.min(STEP_MAX, step - (latitude > 80 ? 2 : latitude > 66 ? 1 : 0)))
  }
}

function indexOf(degrees: number, max: number, step: number): number {
  return Math.floor(((degrees + max) / (2 * max)) * (1 << step))
}

/** Returns the lower edge of a row or column, in degrees. */
function edgeOf(index: number, max: number, step: number): number {
  return -max + (index / (1 << step)) * (2 * max)
}

function centerOf(index: number, max: number): number {
  return Math.min(max, (edgeOf(index, max, STEP_MAX) + edgeOf(index + 1, max, STEP_MAX)) / 2)
}

/** The grid wraps around at its edges. */
function neighborIndex(index: number, offset: number, step: number): number {
  return offset === 0 ? index : (index + offset) & ((1 << step) - 1)
}

/** True if the extent goes beyond the neighboring rows or columns. */
function exceedsNeighbors(degrees: number, extent: number, max: number, step: number): boolean {
  const index = indexOf(degrees, max, step)
  return (
    edgeOf(neighborIndex(index, 1, step) + 1, max, step) < degrees + extent ||
    edgeOf(neighborIndex(index, -1, step), max, step) > degrees - extent
  )
}

/** False if the bound on this side falls within the center row or column. */
function overlapsNeighbor(bound: number, index: number, side: number, max: number, step: number): boolean {
  if (side === 0 || step < 2) return true
  return !(side < 0 ? edgeOf(index, max, step) < bound : edgeOf(index + 1, max, step) > bound)
}

function scoreOfCell(row: number, column: number): number {
  const high = spreadBits(row >>> 15) + 2 * spreadBits(column >>> 15)
  return high * 2 ** 30 + (spreadBits(row & 0x7fff) + 2 * spreadBits(column & 0x7fff))
}

function spreadBits(bits: number): number {
  bits = (bits | (bits << 8)) & 0x00ff00ff
  bits = (bits | (bits << 4)) & 0x0f0f0f0f
  bits = (bits | (bits << 2)) & 0x33333333
  return (bits | (bits << 1)) & 0x55555555
}

function evenBits(bits: number): number {
  bits &= 0x55555555
  bits = (bits | (bits >>> 1)) & 0x33333333
  bits = (bits | (bits >>> 2)) & 0x0f0f0f0f
  bits = (bits | (bits >>> 4)) & 0x00ff00ff
  return (bits | (bits >>> 8)) & 0xffff
}
