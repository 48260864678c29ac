/**
 * Key layout [Machine]: makes sure that all nodes of a mesh put each key in the same place. Two nodes link only if they have
 * the same `placement` and `key-groups`, and mean the same patterns by `presets`.
 *
 * Presets differ between releases, so a node takes over those of its peer while its own are not fixed. They are fixed once
 * the node holds keys, is in a mesh with others, or has linked with a node whose presets are fixed. If neither has fixed
 * presets, both use the shorter list: that of the older release.
 */
import { createHash } from 'node:crypto'
import { GROUP_PATTERN, groupPatterns, PRESETS_WORD } from '../config/key-groups.ts'
import type { Log } from '../log/log.ts'
import type { Keyspace } from '../store/keyspace.ts'
import type { Layout, LayoutPort } from '../transport/link-ports.ts'
import type { MeshSettings } from './settings.ts'

/** Builds up to aea444f have neither directive: to them `presets` stands for nothing. */
const OF_FORMER_BUILDS: Layout = ['spread', [PRESETS_WORD], [], true]

type LayoutSettings = Pick<MeshSettings, 'cluster' | 'isTogether' | 'keyGroups' | 'presets'>

export interface KeyLayoutParts {
  readonly settings: LayoutSettings
  readonly node: { readonly space: Keyspace; readonly state: { readonly log: Log } }
  readonly members: { readonly hasOthers: boolean; onKeyGroups(patterns: readonly string[]): void }
  readonly pool: { relink(): void }
}

export class KeyLayout implements LayoutPort {
  readonly #parts: KeyLayoutParts
  #presets: readonly string[]
  #isFixed = false

  constructor(parts: KeyLayoutParts) {
    const { keyGroups, presets } = parts.settings
    this.#parts = parts
    this.#presets = keyGroups.includes(PRESETS_WORD) ? presets : []
    parts.node.space.groups.use(groupPatterns(keyGroups, presets))
  }

  own(): Layout {
    const { members, node, settings } = this.#parts
    const holdsKeys = node.space.tombstones !== null || node.space.keyCount.some((count) => count > 0)
    const isFixed = this.#isFixed || members.hasOthers || holdsKeys
    return [settings.isTogether ? 'together' : 'spread', settings.keyGroups, this.#presets, isFixed]
  }

  agree(given: Layout | undefined, mayTheyChange: boolean): string | undefined {
    const [own, theirs] = [this.own(), given ?? OF_FORMER_BUILDS]
    const [placement, groups, presets, isFixed] = theirs
    const difference = `That node has ${describe(theirs)}; this node has ${describe(own)}.`
    if (placement !== own[0] || groups.join(' ') !== own[1].join(' ')) return difference
    if (presets.join(' ') !== this.#presets.join(' ')) {
      if (mayTheyChange && givesWay(theirs, own)) return undefined
      if (!givesWay(own, theirs) || !presets.every((pattern) => GROUP_PATTERN.test(pattern)))
        return difference
      this.#takeOver(presets)
    }
    this.#isFixed ||= isFixed
    return undefined
  }

  #takeOver(presets: readonly string[]): void {
    const { members, node, pool, settings } = this.#parts
    this.#presets = presets
    node.space.groups.use(groupPatterns(settings.keyGroups, presets))
    node.state.log.notice('this node takes over the key-groups presets of its mesh', {
      presets: presets.join(' ') || 'none',
    })
    // The other peers have agreed to the former presets.
    pool.relink()
    members.onKeyGroups(node.space.groups.patterns)
  }
}

/** Does the first node take over the presets of the second? Never true in both directions. */
function givesWay([, , presets, isFixed]: Layout, [, , others, isOtherFixed]: Layout): boolean {
  if (isFixed || isOtherFixed) return !isFixed
  return presets.length === others.length
    ? presets.join(' ') > others.join(' ')
    : presets.length > others.length
}

function describe([placement, groups, presets]: Layout): string {
  const meaning = groups.includes(PRESETS_WORD) ? ` (presets: ${presets.join(' ') || 'none'})` : ''
  return `placement ${placement} and key-groups '${groups.join(' ')}'${meaning}`
}

/**
 * The name of the mesh in gossip packets. Datagrams pass no handshake: without the directives in this name, a refused node
 * could become a member through them. With default values it is the plain name, as former builds expect.
 */
export function gossipLabel({ cluster, isTogether, keyGroups }: LayoutSettings): string {
  if (!isTogether && keyGroups.join(' ') === PRESETS_WORD) return cluster
  return createHash('sha256')
    .update([cluster, isTogether, ...keyGroups].join(' '))
    .digest('hex')
}
