// Large pool: a test that counts large buffers begins without those of earlier tests.

import { dropIdleLarge } from '../../resp/index.ts'

/** Test files share a process, and so the pool of large buffers. The first call marks them as idle, the second drops them. */
export function emptyLargePool(): void {
  dropIdleLarge()
  dropIdleLarge()
}
