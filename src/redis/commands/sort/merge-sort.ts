/**
 * A stable bottom-up merge sort in the caller's memory. The built-in sort of typed arrays first copies them to the
 * JavaScript heap, twice.
 */

/** Sorts the first `count` items, and overwrites the `count` items after them. */
export function mergeSort(
  items: Uint32Array,
  count: number,
  compare: (a: number, b: number) => number,
): void {
  for (let width = 1; width < count; width *= 2) {
    for (let middle = width; middle < count; middle += 2 * width) {
      if (compare(items[middle - 1]!, items[middle]!) <= 0) continue
      const end = Math.min(middle + width, count)
      let to = middle - width
      // Move the left run out of the way. The output never overtakes the right run.
      for (let i = 0; i < width; i++) items[count + i] = items[to + i]!
      for (let left = count, right = middle; to < right; to++) {
        const takesLeft = right === end || compare(items[left]!, items[right]!) <= 0
        items[to] = items[takesLeft ? left++ : right++]!
      }
    }
  }
}
