/*
 * Draws the latency of every transaction over time, with the faults as bands, as a self-contained SVG.
 */
import { box, legend, svgDocument, text } from '../perf/bench/chart.ts'
import { type Fault, type History, OUTCOMES, type Outcome, outcomeOf } from './history.ts'
import { TRACKS, type Track } from './schedule.ts'

export interface Point {
  readonly startMs: number
  readonly latencyMs: number
  readonly outcome: Outcome
}

/** From the colorblind-safe Okabe-Ito palette. */
const OUTCOME_COLORS: Readonly<Record<Outcome, string>> = {
  committed: '#0072b2',
  aborted: '#999',
  failed: '#d55e00',
  unknown: '#000',
}
const TRACK_COLORS: Readonly<Record<Track, string>> = {
  crash: '#d55e00',
  pause: '#cc79a7',
  partition: '#e69f00',
  latency: '#56b4e9',
  failover: '#009e73',
}

const [LEFT, RIGHT] = [72, 860]
const [TRACKS_TOP, TRACK_HEIGHT] = [58, 14]
const [TOP, BOTTOM, HEIGHT] = [136, 456, 484]
const [LATENCY_MS_MIN, LATENCY_MS_MAX] = [0.1, 20_000]
const LATENCY_TICKS_MS = [0.1, 1, 10, 100, 1000, 10_000]
const TIME_STEPS_SECONDS = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800]
const TIME_TICKS_MAX = 12
/** Points are rounded to a grid, and each cell is drawn once, which bounds the size of the file. */
const CELL = 2

/** A blocking pop is left out, because it waits for an element on purpose. */
export function pointsOf(history: History): Point[] {
  return history.attempts
    .filter(({ plan }) => plan.steps[0]!.type !== 'blocking pop')
    .map((attempt) => {
      const startMs = attempt.operation.invokedMs
      return { startMs, latencyMs: history.endMsOf(attempt.operation) - startMs, outcome: outcomeOf(attempt) }
    })
}

export function chartOf(title: string, points: readonly Point[], faults: readonly Fault[]): string {
  const endMs = Math.max(1000, points.at(-1)?.startMs ?? 0, ...faults.map((fault) => fault.endMs))
  const xOf = (ms: number): number => LEFT + ((RIGHT - LEFT) * ms) / endMs
  return svgDocument('Latency and faults over time', HEIGHT, [
    text(16, 22, title, 'font-weight="bold"'),
    ...legend(OUTCOMES.map((outcome) => [outcome, OUTCOME_COLORS[outcome]])),
    ...TRACKS.map((track) => label(trackTopOf(track) + 9, track)),
    ...faults.map((fault) => bandOf(fault, xOf)),
    ...LATENCY_TICKS_MS.flatMap((ms) => [
      box(LEFT, Math.round(yOf(ms)), RIGHT - LEFT, 1, '#ddd'),
      label(yOf(ms) + 4, ms < 1000 ? `${ms} ms` : `${ms / 1000} s`),
    ]),
    ...timeTicksOf(endMs / 1000).flatMap((seconds) => [
      box(xOf(1000 * seconds), BOTTOM, 1, 5, '#555'),
      text(xOf(1000 * seconds), BOTTOM + 18, `${seconds} s`, 'text-anchor="middle"'),
    ]),
    // The rare outcomes come last, so that they are on top.
    ...OUTCOMES.map((outcome) => dotsOf(points, outcome, xOf)),
  ])
}

function label(y: number, content: string): string {
  return text(LEFT - 8, y, content, 'text-anchor="end"')
}

function yOf(latencyMs: number): number {
  const clamped = Math.min(Math.max(latencyMs, LATENCY_MS_MIN), LATENCY_MS_MAX)
  return (
    BOTTOM - ((BOTTOM - TOP) * Math.log(clamped / LATENCY_MS_MIN)) / Math.log(LATENCY_MS_MAX / LATENCY_MS_MIN)
  )
}

function trackTopOf(track: Track): number {
  return TRACKS_TOP + TRACKS.indexOf(track) * TRACK_HEIGHT
}

function timeTicksOf(seconds: number): number[] {
  const step =
    TIME_STEPS_SECONDS.find((each) => seconds / each <= TIME_TICKS_MAX) ??
    3600 * Math.ceil(seconds / 3600 / TIME_TICKS_MAX)
  return Array.from({ length: Math.floor(seconds / step) + 1 }, (_, index) => index * step)
}

/** A bar in the row of the track, and a pale band behind the points. A browser shows the title on hover. */
function bandOf({ endMs, kind, startMs, target, track }: Fault, xOf: (ms: number) => number): string {
  const x = xOf(startMs)
  const width = Math.max(1, Math.round(xOf(endMs) - x))
  return [
    `<g><title>${kind} ${target}, ${(startMs / 1000).toFixed(1)} to ${(endMs / 1000).toFixed(1)} s</title>`,
    box(x, trackTopOf(track), width, TRACK_HEIGHT - 3, TRACK_COLORS[track]),
    `<g opacity="0.13">${box(x, TOP, width, BOTTOM - TOP, TRACK_COLORS[track])}</g></g>`,
  ].join('')
}

function dotsOf(points: readonly Point[], outcome: Outcome, xOf: (ms: number) => number): string {
  const snap = (position: number): number => CELL * Math.round(position / CELL)
  const cells = new Set<string>()
  for (const point of points) {
    if (point.outcome === outcome)
      cells.add(`M${snap(xOf(point.startMs))} ${snap(yOf(point.latencyMs))}h${CELL}`)
  }
  return `<path class="${outcome}" stroke="${OUTCOME_COLORS[outcome]}" stroke-width="${CELL}" d="${[...cells].join('')}"/>`
}
