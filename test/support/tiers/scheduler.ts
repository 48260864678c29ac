/*
 * Decides when each job starts. `node --test` has a single queue, whose processes all have the same priority.
 *
 * Tests with real processes spend much of their time waiting for timeouts, but fail if they are starved of CPU time.
 * Simulations use virtual time: they never wait, and starvation only delays them. The two kinds therefore run side by
 * side from separate queues, the simulations at the lowest priority, and the kernel gives them whatever the others leave.
 */

/**
 * - `foreground`: depends on real time, and gets a core.
 * - `waiting`: the same, but it is idle for about half of the time or more, and gets part of a core.
 * - `background`: only computes, and runs at the lowest priority.
 * - `exclusive`: measures performance or uses all cores, and runs alone after the others.
 */
export type Scheduling = 'foreground' | 'waiting' | 'background' | 'exclusive'

export interface Schedulable {
  readonly scheduling: Scheduling
}

/** Even a job that mostly waits has bursts, such as the start of a mesh, which must not starve its neighbors. */
const WAITING_CORES = 0.6

const coresOf = ({ scheduling }: Schedulable): number => (scheduling === 'waiting' ? WAITING_CORES : 1)

async function runQueue<Job extends Schedulable>(
  jobs: readonly Job[],
  cores: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const running = new Map<Job, Promise<void>>()
  const fits = (job: Job): boolean =>
    running.keys().reduce((sum, each) => sum + coresOf(each), coresOf(job)) <= cores
  for (const job of jobs) {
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
    // The waiting jobs start together, because only then do three of them fit on two cores.
    runQueue([...queue('waiting'), ...queue('foreground')], cores, start).then(() => (hasForeground = false)),
    runQueue(queue('background'), cores, start),
  ])
  for (const job of queue('exclusive')) await start(job)
}
