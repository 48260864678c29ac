/**
 * The configuration module's public interface: `loadConfig` for startup, `Config` for the running node, keyspace event
 * flags, and the generated help and documentation.
 */
export { Config } from './config.ts'
export { configurationPage, helpText } from './describe.ts'
export type { DirectiveName } from './directives.ts'
export * from './keyspace-events.ts'
export { type Loaded, loadConfig, type Sources } from './load.ts'
export { areFingerprints, differingDirectives, meshWideFingerprints } from './mesh-wide.ts'
export { type PolicyRule, policyRules } from './parse-value.ts'
export { redactArgs, withoutSecrets } from './secret-args.ts'
