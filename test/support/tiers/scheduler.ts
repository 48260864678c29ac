/*
 * Decides when each job starts.
 *
 * Tests with real processes spend much of their time waiting for timeouts, but fail if they are starved of CPU time.
 * Simulations use virtual time: they never wait, and starvation only delays them. The two kinds therefore run side by
 * side from separate queues, the simulations at the lowest priority, and the kernel gives them whatever the others leave.
 *
 * Each queue starts its longest job first, so that none is left running alone at the end, and admits jobs until their
 * recorded loads add up to the number of cores.
 */
import type { Duration } from './durations.ts'

/**
 * - `foreground`: depends on real time.
 * - `background`: only computes, and runs at the lowest priority.
 * - `exclusive`: measures performance or uses all cores, and runs alone after the others.
 */
export type Scheduling = 'foreground' | 'background' | 'exclusive'

export interface Schedulable {
  readonly scheduling: Scheduling
  /** Undefined if none has been recorded. */
  readonly duration: Duration | undefined
}

/** Even a job that mostly waits has bursts, such as the start of a mesh, which must not starve its neighbors. */
const LOAD_MIN = 0.6
const UNKNOWN_DURATION: Duration = { wallSeconds: 60, cpuSeconds: 60 }

/** The wall time of a background job only tells how long it was starved. */
function secondsOf({ duration = UNKNOWN_DURATION, scheduling }: Schedulable): number {
  return scheduling === 'background' ? duration.cpuSeconds : duration.wallSeconds
}

/** The number of cores to reserve. It is at most one, so that two jobs always fit on two cores. */
function loadOf(job: Schedulable): number {
  const { cpuSeconds } = job.duration ?? UNKNOWN_DURATION
  return Math.min(1, Math.max(LOAD_MIN, cpuSeconds / secondsOf(job)))
}

/** The job's share of the machine, in seconds of one core. */
export const costOf = (job: Schedulable): number =>
  Math.max(job.duration?.cpuSeconds ?? 0, loadOf(job) * secondsOf(job))

async function runQueue<Job extends Schedulable>(
  jobs: readonly Job[],
  cores: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const running = new Map<Job, Promise<void>>()
  const fits = (job: Job): boolean =>
    [job, ...running.keys()].reduce((sum, each) => sum + loadOf(each), 0) <= cores
  for (const job of jobs.toSorted((a, b) => secondsOf(b) - secondsOf(a))) {
    while (running.size > 0 && !fits(job)) await Promise.race(running.values())
    running.set(
      job,
      run(job).finally(() => running.delete(job)),
    )
  }
  await Promise.all(running.values())
}

/** `isStarved` tells a job whether others with a higher priority are running. */
export async function schedule<Job extends Schedulable>(
  jobs: readonly Job[],
  cores: number,
  run: (job: Job, isStarved: () => boolean) => Promise<void>,
): Promise<void> {
  const queue = (scheduling: Scheduling): Job[] => jobs.filter((job) => job.scheduling === scheduling)
  let hasForeground = true
  const start = (job: Job): Promise<void> => run(job, () => job.scheduling === 'background' && hasForeground)
  await Promise.all([
    runQueue(queue('foreground'), cores, start).then(() => (hasForeground = false)),
    runQueue(queue('background'), cores, start),
  ])
  for (const job of queue('exclusive')) await start(job)
}
