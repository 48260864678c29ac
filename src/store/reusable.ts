/**
 * Reusable objects [Machine]: the cursors, spans and cuts that modules keep and use again for every command. After a command
 * their references are useless, but would keep a whole memory segment from being garbage collected.
 */
interface Reusable {
  /** Drops its references until it is filled again. */
  release(): void
}

const objects: Reusable[] = []

/** Registers an object that a module keeps. Not needed for objects made per command: they are garbage collected. */
export function reusable<Kind extends Reusable>(object: Kind): Kind {
  objects.push(object)
  return object
}

/** Between commands only. */
export function releaseAll(): void {
  for (const object of objects) object.release()
}
