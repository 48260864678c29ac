/**
 * Configuration index [Data]: the public interface of the configuration. It exports `loadConfig` for the
 * start, `Config` for the running node, the bits of keyspace events, and the pages generated from the table.
 */
export { Config, type Described, type Source } from './config.ts'
export { shareOf } from './container-memory.ts'
export { configurationPage, helpText } from './describe.ts'
export type { ClaimName, DirectiveName, ListName, NumberName, TextName } from './directives.ts'
export * from './keyspace-events.ts'
export { type Loaded, loadConfig, type Sources } from './load.ts'
export { areMarks, differingDirectives, meshWideMarks } from './mesh-wide.ts'
export { type ClientClass, type OutputLimit, type PolicyRule, policyRules } from './parse-value.ts'
export type { ReadFile } from './read-file.ts'
export { hiddenWords, withoutSecrets } from './secret-words.ts'
