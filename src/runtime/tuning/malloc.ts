/**
 * Tunables for glibc's allocator. glibc reads them at process startup, so the parent process must set them for each node.
 */
import { IS_TUNING_ENABLED } from './switch.ts'

export const GLIBC_TUNABLES = [
  // Transparent huge pages reduce TLB misses on random lookups. Redis avoids them because it forks; this server does not.
  'glibc.malloc.hugetlb=1',
  // By default each V8 helper thread gets its own arena, which stays as large as its biggest compilation job.
  'glibc.malloc.arena_max=1',
  // Pins the threshold, which glibc would otherwise raise, so that large buffers are returned to the OS when freed.
  `glibc.malloc.mmap_threshold=${128 * 1024}`,
].join(':')

export const MALLOC_ENVIRONMENT: Readonly<Record<string, string>> = IS_TUNING_ENABLED
  ? { GLIBC_TUNABLES }
  : {}
