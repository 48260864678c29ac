/**
 * A node's configuration: the value of every directive, its source, and its change listeners.
 *
 * Values are read by name, and using the wrong accessor type is a compile error. Hot paths cache a value in their own
 * field and refresh it in `onChange`. Multiple changes in one call are atomic. `get` and `describe` redact secrets;
 * `text`, `requested`, `configured` and `rewrite` do not.
 */

import { takesWords } from './assignment.ts'
import { maxmemoryWithin, nodeMemory, shareOf } from './container-memory.ts'
import { meaning } from './describe.ts'
import { belongsToMesh, type Directive } from './directive.ts'
import {
  type ClaimName,
  type DirectiveName,
  directives,
  findDirective,
  findSpelling,
  type ListName,
  type NumberName,
  type TextName,
} from './directives.ts'
import { matchesName } from './glob.ts'
import { formatMemory } from './memory-units.ts'
import { type ClientClass, type OutputLimit, outputLimit, parseValue } from './parse-value.ts'
import { isRelated, relationProblems } from './relations.ts'
import type { Parsed, Value } from './value.ts'
import { quoteWord, splitWords } from './words.ts'

/** In increasing order of precedence. `runtime` (CONFIG SET) always replaces the previous value. */
export type Source = 'default' | 'container' | 'file' | 'environment' | 'flag' | 'secret-file' | 'runtime'

/** Secrets from these sources are available again after a restart, so CONFIG REWRITE does not write them to the file. */
const KEPT_ELSEWHERE: readonly Source[] = ['environment', 'flag', 'secret-file']

interface Slot {
  readonly row: Directive
  value: Value
  source: Source
  /** The value and source that a restart would produce. */
  started: { readonly value: Value; readonly source: Source }
  /** The value given to the last CONFIG SET, before any cap was applied. */
  requested?: string
  /**
   * True if the file needs an explicit line, because a restart would otherwise derive a different value from the node's
   * memory or requirepass.
   */
  needsLine?: boolean
  readonly listeners: (() => void)[]
  apply?: () => string | undefined
}

export interface Described {
  readonly name: string
  /** `(hidden)` for a secret that is set. */
  readonly text: string
  readonly source: Source
}

const HIDDEN = '(hidden)'

/** Parsed once and shared by all nodes in the process, which is safe because `Value` objects are immutable. */
let defaults: readonly Value[] | undefined

function validValue(parsed: Parsed): Value {
  if ('error' in parsed) throw new Error(`a previously validated value is invalid: ${parsed.error}`)
  return parsed.value
}

export class Config {
  /** True if the persistence layer has a key for encrypting secrets set by CONFIG SET. */
  canStoreSecrets = false
  private readonly slots: Map<string, Slot>
  private readonly containerBytes: number | undefined

  /** `containerBytes`: the memory limit of the container, if it has one. */
  constructor(containerBytes?: number) {
    this.containerBytes = containerBytes
    this.slots = new Map()
    defaults ??= directives.map((row) => validValue(parseValue(row, row.default, undefined)))
    defaults.forEach((value, i) => {
      const row = directives[i]!
      const started = { value, source: 'default' } as const
      this.slots.set(row.name, { row, ...started, started, listeners: [] })
    })
    this.followMemory()
  }

  /** The node's total memory budget, or Infinity if unlimited. Depends on `maxmemory`. */
  get memoryBytes(): number {
    return nodeMemory(this.number('maxmemory'), this.containerBytes)
  }

  number(name: NumberName): number {
    return this.slots.get(name)!.value.number
  }

  /** Returns the value of a boolean directive. */
  is(name: ClaimName): boolean {
    return this.slots.get(name)!.value.number === 1
  }

  text(name: TextName): string {
    return this.slots.get(name)!.value.text
  }

  words(name: ListName): readonly string[] {
    return this.slots.get(name)!.value.words
  }

  outputLimit(clientClass: ClientClass): OutputLimit {
    return outputLimit(this.words('client-output-buffer-limit'), clientClass)
  }

  source(name: DirectiveName): Source {
    return this.slots.get(name)!.source
  }

  /** Registers a change listener. It runs after all changes from the same call have been applied. */
  onChange(name: DirectiveName, changed: () => void): void {
    this.slots.get(name)!.listeners.push(changed)
  }

  /**
   * Registers a hook for values that can fail when applied, such as file names. As in Redis, `apply` runs once per
   * CONFIG SET of any of these directives, even if the value is unchanged. If it returns an error, all changes are
   * rolled back.
   */
  onApply(names: readonly DirectiveName[], apply: () => string | undefined): void {
    for (const name of names) this.slots.get(name)!.apply = apply
  }

  /** Sets any directive, including an immutable one, at startup. Returns an error message without the directive's name. */
  assign(row: Directive, text: string, source: Source): string | undefined {
    const slot = this.slots.get(row.name)!
    const parsed = parseValue(row, text, slot.value)
    if ('error' in parsed) return parsed.error
    slot.value = parsed.value
    slot.source = source
    slot.started = { value: parsed.value, source }
    if (source === 'container') slot.needsLine = true
    if (row.name === 'maxmemory') this.followMemory()
    return undefined
  }

  differsFromDefault(row: Directive): boolean {
    return this.slots.get(row.name)!.value.text !== row.default
  }

  /** CONFIG SET for one directive. Returns the Redis error message without the `ERR ` prefix. */
  set(name: string, text: string): string | undefined {
    return this.setMany([name, text])
  }

  /**
   * Atomically applies CONFIG SET name value [name value ...]. Strings are latin1, one character per byte. `isLocal` is
   * true for a loopback client (see enable-protected-configs).
   */
  setMany(pairs: readonly string[], isLocal = false): string | undefined {
    const refused = this.refusePairs(pairs, isLocal)
    if (refused !== undefined) return refused
    const changes = new Map<Slot, Value>()
    for (let at = 0; at < pairs.length; at += 2) {
      const slot = this.find(pairs[at]!)!
      const parsed = parseValue(slot.row, pairs[at + 1]!, changes.get(slot) ?? slot.value)
      if ('error' in parsed) return failed(pairs[at]!, parsed.error)
      changes.set(slot, parsed.value)
    }
    const problem = this.change(changes)
    return problem === undefined ? undefined : failed(pairs[0]!, problem)
  }

  /** Returns the uncapped CONFIG SET value for propagation to other nodes, each of which applies its own cap. */
  requested(row: Directive): string {
    const { requested, value } = this.slots.get(row.name)!
    return requested ?? value.text
  }

  /**
   * Applies validated CONFIG SET values received from other nodes. If they conflict with this node's other values,
   * leaves the interdependent directives unchanged and returns the error.
   */
  adopt(texts: ReadonlyMap<Directive, string>): string | undefined {
    const changes = [...texts].map(
      ([row, text]) => [this.slots.get(row.name)!, validValue(parseValue(row, text, undefined))] as const,
    )
    const problem = this.change(new Map(changes))
    if (problem !== undefined) this.change(new Map(changes.filter(([{ row }]) => !isRelated(row.name))))
    return problem
  }

  /**
   * Returns the value that a restart would produce, or undefined if the startup configuration does not set the
   * directive.
   */
  configured(row: Directive): string | undefined {
    const { source, value } = this.slots.get(row.name)!.started
    return source === 'default' ? undefined : value.text
  }

  /** Reverts these directives to their startup values. Returns an error if that would violate a constraint. */
  revert(rows: readonly Directive[]): string | undefined {
    const slots = rows.map(({ name }) => this.slots.get(name)!).filter(({ source }) => source === 'runtime')
    return this.change(new Map(slots.map((slot) => [slot, slot.started.value])), true)
  }

  /** Reverts all directives that CONFIG SET replicates across the mesh to their startup values. */
  forgetMesh(): void {
    this.revert(directives.filter(belongsToMesh))
  }

  /**
   * Names of the effective directives whose runtime changes would be lost if this node restarted without peers.
   * Replicated directives that are persisted on disk are excluded.
   */
  get unsaved(): string[] {
    return this.changedRows.filter((row) => !this.isOnDisk(row)).map(({ name }) => name)
  }

  /** Names of the directives whose configured value is overridden by a persisted CONFIG SET value. */
  get overridden(): string[] {
    const rows = this.changedRows.filter((row) => this.isOnDisk(row) && this.configured(row) !== undefined)
    return rows.map(({ name }) => name)
  }

  private get changedRows(): Directive[] {
    return [...this.slots.values()]
      .filter(({ row, started, value }) => meaning(row) === 'used' && value.text !== started.value.text)
      .map(({ row }) => row)
  }

  private isOnDisk(row: Directive): boolean {
    return (
      this.is('appendonly') &&
      this.is('mesh') &&
      belongsToMesh(row) &&
      (!row.isSecret || this.canStoreSecrets)
    )
  }

  /** Call after writing the output of `rewrite` to the file. Flags and environment variables still take precedence. */
  onRewritten(): void {
    for (const slot of this.slots.values()) {
      if (slot.source === 'runtime' && !this.overridesFile(slot.row.name))
        slot.started = { value: slot.value, source: 'file' }
    }
  }

  /**
   * Makes `rewrite` pin the current peer password as mesh-password, if a restart would otherwise derive it from a
   * changed requirepass.
   */
  keepMeshPassword(password: string): void {
    const followsRequirepass = this.text('mesh-secret') === '' && this.source('mesh-password') === 'default'
    if (!followsRequirepass || this.text('requirepass') === password || this.overridesFile('requirepass'))
      return
    this.assign(findDirective('mesh-password')!, password, 'file')
    this.slots.get('mesh-password')!.needsLine = true
  }

  /** CONFIG GET: returns alternating names and values of all directives that match any pattern. */
  get(patterns: readonly string[]): string[] {
    const found: string[] = []
    for (const { row, value } of this.slots.values()) {
      for (const name of [row.name, ...(row.aliases ?? [])]) {
        const isWanted = patterns.some((pattern) =>
          /[*?[]/.test(pattern) ? matchesName(pattern, name) : pattern.toLowerCase() === name,
        )
        if (isWanted) found.push(name, visible(row, value))
      }
    }
    return found
  }

  /** CONFIG REWRITE: returns the file's text, updated so that a restart reproduces the current values. */
  rewrite(text: string, userLines: readonly string[] = []): string {
    const kept = [...this.slots.values()].filter(
      (slot) =>
        slot.row.name !== 'user' &&
        !isDerived(slot) &&
        !(slot.row.isSecret && KEPT_ELSEWHERE.includes(slot.source)),
    )
    const rest = rewriteFile(text.replace(/^[ \t]*user[ \t].*\n?/gim, ''), kept)
    return rest + userLines.map((line) => `${line}\n`).join('')
  }

  /** Directives that have an effect here or differ from their defaults, for the log. Contains no secrets. */
  describe(): Described[] {
    const described: Described[] = []
    for (const { row, value, source } of this.slots.values()) {
      if (source === 'default' && meaning(row) !== 'used') continue
      described.push({ name: row.name, text: visible(row, value), source })
    }
    return described
  }

  /** Applies the changes atomically. Returns an error if they violate a constraint or an `apply` hook fails. */
  private change(requested: ReadonlyMap<Slot, Value>, isUndo = false): string | undefined {
    const changed = [...requested]
      .map(([slot, value]) => ({
        slot,
        former: slot.value,
        value: isUndo ? value : this.capped(slot, value),
      }))
      .filter(({ former, value }) => former.text !== value.text)
    for (const { slot, value } of changed) slot.value = value
    let [problem] = changed.length === 0 ? [] : relationProblems(this)
    for (const apply of new Set([...requested.keys()].map((slot) => slot.apply))) problem ??= apply?.()
    if (problem !== undefined) {
      for (const { former, slot } of changed) slot.value = former
      return problem
    }
    for (const [slot, { text }] of requested) {
      slot.source = isUndo ? slot.started.source : 'runtime'
      slot.requested = text
    }
    for (const slot of [...changed.map((one) => one.slot), ...this.followMemory()]) {
      for (const listener of slot.listeners) listener()
    }
    return undefined
  }

  /** CONFIG SET maxmemory applies to nodes of all sizes, so cap it to keep a small node from being OOM-killed. */
  private capped({ row, started }: Slot, value: Value): Value {
    if (row.name !== 'maxmemory') return value
    const limitOf = ({ number }: Value): number => number || Number.POSITIVE_INFINITY
    const read = (text: string): Value => validValue(parseValue(row, text, undefined))
    const allowed = read(this.containerBytes === undefined ? '0' : maxmemoryWithin(this.containerBytes, 1))
    const isGiven = started.source !== 'default'
    const cap = this.number('memory-cap') || Math.max(limitOf(allowed), isGiven ? limitOf(started.value) : 0)
    return limitOf(value) > cap ? read(String(cap)) : value
  }

  private overridesFile(name: string): boolean {
    const { source } = this.slots.get(name)!.started
    if (source === 'secret-file') return this.overridesFile(`${name}-file`)
    return source === 'environment' || source === 'flag'
  }

  /** Recomputes the defaults that scale with the node's memory, and returns the entries that changed. */
  private followMemory(): Slot[] {
    const changed: Slot[] = []
    for (const slot of this.slots.values()) {
      const { row } = slot
      if (row.memoryShare === undefined || slot.source !== 'default') continue
      // A default of 0 means no limit.
      const bytes = shareOf(
        this.memoryBytes,
        row.memoryShare,
        Number(row.default) || Number.POSITIVE_INFINITY,
      )
      const text = Number.isFinite(bytes) ? String(bytes) : row.default
      if (text === slot.value.text) continue
      this.assign(row, text, 'default')
      slot.needsLine = true
      changed.push(slot)
    }
    return changed
  }

  private find(name: string): Slot | undefined {
    const row = findDirective(name)
    return row === undefined ? undefined : this.slots.get(row.name)
  }

  private refusePairs(pairs: readonly string[], isLocal: boolean): string | undefined {
    if (pairs.length % 2 !== 0) return 'syntax error'
    const seen = new Set<string>()
    for (let at = 0; at < pairs.length; at += 2) {
      const name = pairs[at]!
      const row = findDirective(name)
      if (row === undefined) return `Unknown option or number of arguments for CONFIG SET - '${name}'`
      const isKept =
        row.restartHint !== undefined && pairs[at + 1]!.toLowerCase() === this.find(name)!.value.text
      if (!row.isMutable && !isKept) return failed(name, row.restartHint ?? "can't set immutable config")
      if (row.isProtected && !this.mayChangeProtected(isLocal))
        return failed(name, "can't set protected config")
      if (seen.has(name.toLowerCase())) return failed(name, 'duplicate parameter')
      seen.add(name.toLowerCase())
    }
    return undefined
  }

  private mayChangeProtected(isLocal: boolean): boolean {
    const allowed = this.text('enable-protected-configs')
    return allowed === 'yes' || (allowed === 'local' && isLocal)
  }
}

function isDerived({ row, source }: Slot): boolean {
  return source === 'container' || (source === 'default' && row.memoryShare !== undefined)
}

function failed(name: string, reason: string): string {
  return `CONFIG SET failed (possibly related to argument '${name}') - ${reason}`
}

function visible(row: Directive, value: Value): string {
  // Redis 7.0 omits `n` after `A` in CONFIG GET. The stored value keeps it for peers and CONFIG REWRITE.
  if (row.type === 'keyspace-events') return value.text.replace('An', 'A')
  return row.isSecret && value.text !== '' ? HIDDEN : value.text
}

const HEADING = '# Generated by CONFIG REWRITE'

interface Setting {
  readonly row: Directive
  readonly value: Value
  /** Write the directive even at its default value, because omitting it could yield a different value at startup. */
  readonly needsLine?: boolean
}

/**
 * Updates a configuration file's text with minimal changes. Comments, ordering and up-to-date lines are preserved,
 * outdated lines are replaced, and missing non-default values are appended. Directives not in `settings` are left
 * alone.
 */
function rewriteFile(text: string, settings: readonly Setting[]): string {
  const byRow = new Map(settings.map((setting) => [setting.row, setting]))
  const written = new Set<Directive>()
  const lines: string[] = []
  for (const line of splitLines(text)) {
    const words = splitWords(line.trim()) ?? []
    const row = line.trim().startsWith('#') || words.length === 0 ? undefined : findSpelling(words[0]!)
    const setting = row === undefined ? undefined : byRow.get(row)
    if (setting === undefined) {
      lines.push(line)
      continue
    }
    if (written.has(setting.row)) continue
    written.add(setting.row)
    lines.push(saysValue(setting, words.slice(1).join(' ')) ? line : formatLine(setting))
  }
  const missing = settings.filter(
    ({ row, value, needsLine }) => !written.has(row) && (needsLine || value.text !== row.default),
  )
  if (missing.length > 0 && !lines.includes(HEADING)) {
    if (lines.length > 0) lines.push('')
    lines.push(HEADING)
  }
  lines.push(...missing.map(formatLine))
  return lines.length === 0 ? '' : `${lines.join('\n')}\n`
}

function splitLines(text: string): string[] {
  const lines = text.split(/\r?\n/)
  if (lines.at(-1) === '') lines.pop()
  return lines
}

/** True if `text`, parsed on its own, yields the complete current value. */
function saysValue({ row, value }: Setting, text: string): boolean {
  const parsed = parseValue(row, text, undefined)
  return 'value' in parsed && parsed.value.text === value.text
}

function formatLine({ row, value }: Setting): string {
  return `${row.name} ${formatText(row, value.text)}`
}

function formatText(row: Directive, text: string): string {
  if (row.type === 'bytes') return formatMemory(BigInt(text))
  if (takesWords(row) && text !== '') return text.split(' ').map(quoteWord).join(' ')
  return quoteWord(text)
}
