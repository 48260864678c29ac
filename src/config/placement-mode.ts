/** The values of `placement`. Every input is resolved here, so the rest of the code never sees an alias. */
import { choiceOf } from './directive.ts'

export const PLACEMENT_MODES = ['single-primary', 'sharded'] as const

export type PlacementMode = (typeof PLACEMENT_MODES)[number]

/** The names that 0.2.0 used. */
export const PLACEMENT_ALIASES = { together: 'single-primary', spread: 'sharded' } as const

/** Every accepted spelling. */
export const PLACEMENT_NAMES: readonly string[] = [...PLACEMENT_MODES, ...Object.keys(PLACEMENT_ALIASES)]

/** Ignores case. Returns undefined if the text is neither a mode nor an alias. */
export function parsePlacementMode(text = ''): PlacementMode | undefined {
  return choiceOf({ values: PLACEMENT_MODES, valueAliases: PLACEMENT_ALIASES }, text)
}
