/**
 * Memory environment [Rule]: settings for the memory allocator of the C library. The library reads them when a process
 * starts, so the parent process has to set them for each node.
 *
 * Huge pages, where the system leaves that choice to the program (transparent_hugepage = madvise): random lookups in a large
 * store then miss the address cache (TLB) far less, which takes a fifth off GET in a store of a million keys. Redis avoids
 * huge pages because it forks to write to disk; this program does not.
 *
 * One heap for all threads, which returns free memory at its end. By default the library has a heap for each thread of V8, as
 * large as the largest function that thread ever compiled.
 *
 * Blocks from 128 KiB on come from the system one by one, and return to it. A heap stays as large as at its highest peak, so
 * buffers for a rare fault would make the process grow. The library begins with this threshold, but raises it with each large
 * block unless it is set. Fresh pages are expensive, so long values use pools (large-buffers.ts) and pages (apart-values.ts).
 */
const TUNABLES: readonly string[] = ['hugetlb=1', 'arena_max=1', `mmap_threshold=${128 * 1024}`]

export const MEMORY_ENVIRONMENT: Readonly<Record<string, string>> = {
  GLIBC_TUNABLES: TUNABLES.map((tunable) => `glibc.malloc.${tunable}`).join(':'),
}
