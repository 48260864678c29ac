/**
 * Maps the HTTP token directives to the access level that each grants.
 */
import type { Config } from './config.ts'

/** Ordered from least to most privileged. If two tokens have the same value, the lower privilege applies. */
export const TOKENS = [
  ['http-metrics-token', 'metrics'],
  ['http-read-token', 'read'],
  ['http-token', 'write'],
  ['http-admin-token', 'admin'],
] as const

export function hasTokens(config: Config): boolean {
  return TOKENS.some(([directive]) => config.text(directive) !== '')
}

/**
 * The environment variables for `Redis.fromEnv()` in @upstash/redis. Never prints a real token. If none is configured,
 * any value works.
 */
export function upstashVariables(url: string, config: Config): string {
  const name =
    config.text('http-token') === '' && config.text('requirepass') !== '' ? 'requirepass' : 'http-token'
  return `UPSTASH_REDIS_REST_URL=${url} UPSTASH_REDIS_REST_TOKEN=${hasTokens(config) || config.text('requirepass') !== '' ? `<your ${name}>` : 'local'}`
}
