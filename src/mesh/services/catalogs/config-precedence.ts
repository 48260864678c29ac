/**
 * Decides whether a node uses the value of CONFIG SET (the override), or the value of its own configuration.
 *
 * PROBLEM. An override must survive restarts, or a node that restarts would undo it. But if it always won, a new Helm
 * value or a rotated password would have no effect. So the later of the two changes wins, and no clock is needed to
 * find it.
 *
 * RULES. When a data node gets an override, it records a hash of its configured value. The record is an entry in the
 * same catalog as the override, so a node with a disk finds it there, and one without gets it back from its peers.
 *   1. If the configured value differs from the record, the node ignores this override from now on. Removing the
 *      directive from the configuration is a change too. A new CONFIG SET has a new version, and wins again.
 *   2. A node also ignores the override if another node has changed to the value that this node has configured. That
 *      covers nodes which have no record of the old configuration: new members and edge nodes. It does not
 *      apply to a node that was already running with that value when the override was set.
 *   3. A configuration that has changed to the value of the override (CONFIG REWRITE) supersedes nothing.
 * The override stays in the catalog. A node that still runs with the old configuration must not fall back to that.
 *
 * EXAMPLE. A, B and C have maxmemory 256mb in their files, and CONFIG SET makes it 500mb. The files are changed to 2gb.
 * A restarts, and uses 2gb (rule 1). B and C keep 500mb until they restart too. D joins with the new file, and uses 2gb
 * (rule 2).
 */

/** Stands in for the hash of a directive that the configuration does not set. */
export const UNSET = 'unset'

/** What one node has configured for a directive that has an override. */
export interface ConfigRecord {
  /** The version of the override. */
  readonly version: number
  /** The hashes of the configured value: the one that the override has replaced, and the latest. */
  readonly replaced: string
  readonly latest: string
  readonly ignoresOverride: boolean
  /** The latest configured value is known to be older than the override. */
  readonly predatesOverride: boolean
}

export interface ConfiguredValue {
  readonly hash: string
  readonly equalsOverride: boolean
  /** This process had already joined its mesh when it first received the override. */
  readonly predatesOverride: boolean
}

/** `own` and `all` are the stored records for this directive, including those for older overrides. */
export function nextRecord(
  version: number,
  { equalsOverride, hash, predatesOverride: startedBeforeOverride }: ConfiguredValue,
  own: ConfigRecord | undefined,
  all: readonly ConfigRecord[],
): ConfigRecord {
  const last = own?.version === version ? own : undefined
  if (last?.ignoresOverride) return { ...last, latest: hash }
  const predatesOverride =
    last === undefined ? startedBeforeOverride : last.predatesOverride && last.latest === hash
  if (!equalsOverride && !predatesOverride) {
    if (last !== undefined && last.latest !== hash)
      return { ...last, latest: hash, ignoresOverride: true, predatesOverride }
    // A node that has never set the directive keeps the override when another node removes it: it may be its only password.
    const mayFollowOthers = last === undefined || hash !== UNSET
    const changed = all.find(
      (other) => other.version === version && other.latest === hash && other.replaced !== hash,
    )
    if (mayFollowOthers && changed !== undefined) return changed
  }
  return { version, replaced: hash, latest: hash, ignoresOverride: false, predatesOverride }
}

export function encodeRecord({
  ignoresOverride,
  latest,
  predatesOverride,
  replaced,
  version,
}: ConfigRecord): string {
  if (ignoresOverride) return `${version} ${replaced} ${latest} ignores`
  return `${version} ${replaced} ${latest} ${predatesOverride ? 'predates' : 'follows'}`
}

/** Returns undefined if the text is malformed. */
export function decodeRecord(text: string): ConfigRecord | undefined {
  const [, version, replaced, latest, state] =
    /^(\d{1,16}) (\w{1,32}) (\w{1,32}) (ignores|follows|predates)$/.exec(text) ?? []
  if (replaced === undefined || latest === undefined) return undefined
  return {
    version: Number(version),
    replaced,
    latest,
    ignoresOverride: state === 'ignores',
    predatesOverride: state === 'predates',
  }
}
