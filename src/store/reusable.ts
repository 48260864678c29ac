/**
 * Registry of module-level scratch objects (cursors, spans, range bounds) that are reused across commands. Their stale
 * buffer references must be cleared, or they would keep a whole memory segment from being garbage collected.
 */
interface Reusable {
  /** Drops its references until it is filled again. */
  release(): void
}

const objects: Reusable[] = []

/** Registers a module-level object. Not needed for objects created per command. */
export function reusable<Kind extends Reusable>(object: Kind): Kind {
  objects.push(object)
  return object
}

/** Call only between commands. */
export function releaseAll(): void {
  for (const object of objects) object.release()
}
