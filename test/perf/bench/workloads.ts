/**
 * Workload definitions for redis-benchmark.
 *
 * `test` names a built-in redis-benchmark test (-t). A workload without `test` sends its `command`, in which
 * redis-benchmark replaces `__rand_int__` with a random number. `readsKeys` and `prepare` declare the data that must
 * exist before the run.
 */
export interface Workload {
  readonly name: string
  /** A test name for redis-benchmark -t. Set either this or `command`. */
  readonly test?: string
  readonly command?: readonly string[]
  /** Reads the keys that redis-benchmark's SET writes. */
  readonly readsKeys?: true
  readonly prepare?: readonly (readonly string[])[]
  readonly valueSizes: readonly number[]
  /** Request count relative to SET. */
  readonly requestScale: number
}

export interface Run {
  readonly workload: Workload
  readonly valueSize: number
  readonly pipeline: number
}

const SMALL = [3]

export const WORKLOADS: readonly Workload[] = [
  { name: 'set', test: 'set', valueSizes: [3, 100, 1024], requestScale: 1 },
  { name: 'get', test: 'get', readsKeys: true, valueSizes: [3, 100, 1024], requestScale: 1 },
  { name: 'incr', test: 'incr', valueSizes: SMALL, requestScale: 1 },
  { name: 'mset', test: 'mset', valueSizes: SMALL, requestScale: 0.2 },
  { name: 'lpush', test: 'lpush', valueSizes: SMALL, requestScale: 1 },
  {
    name: 'lrange',
    command: ['LRANGE', 'mylist', '0', '99'],
    prepare: [['RPUSH', 'mylist', ...Array.from({ length: 100 }, () => 'xxx')]],
    valueSizes: SMALL,
    requestScale: 0.15,
  },
  { name: 'hset', test: 'hset', valueSizes: SMALL, requestScale: 0.8 },
  { name: 'sadd', test: 'sadd', valueSizes: SMALL, requestScale: 0.8 },
  { name: 'zadd', test: 'zadd', valueSizes: SMALL, requestScale: 0.5 },
]

const PIPELINES = [1, 16, 64]

/** Lists all runs. `isQuick` keeps only pipeline 16, plus small-value SET and GET at every pipeline depth. */
export function runsOf(isQuick: boolean, only: readonly string[]): Run[] {
  const runs: Run[] = []
  for (const workload of WORKLOADS) {
    if (only.length > 0 && !only.includes(workload.name)) continue
    for (const valueSize of workload.valueSizes) {
      for (const pipeline of PIPELINES) {
        const isKept =
          pipeline === 16 ||
          (workload.requestScale === 1 && workload.valueSizes.length > 1 && valueSize === 3)
        if (isKept || !isQuick) runs.push({ workload, valueSize, pipeline })
      }
    }
  }
  return runs
}

export function nameOf({ pipeline, valueSize, workload }: Run): string {
  return `${workload.name.toUpperCase()} ${valueSize} B, pipeline ${pipeline}`
}

/** Enough requests for a run of about two seconds, a quarter of a second when quick. */
export function requestsOf(run: Run, isQuick: boolean): number {
  const perSecond = run.pipeline === 1 ? 60_000 : run.pipeline === 16 ? 500_000 : 800_000
  return Math.ceil(perSecond * run.workload.requestScale * (isQuick ? 0.25 : 2))
}
