/**
 * HTTP tokens [Table]: the directives whose values open the HTTP port, and the access that each of them gives.
 */
import type { Config } from './config.ts'

/** The least access first: if two directives have the same value, the token gets the lesser access. */
export const TOKENS = [
  ['http-metrics-token', 'metrics'],
  ['http-read-token', 'read'],
  ['http-token', 'write'],
  ['http-admin-token', 'admin'],
] as const

export function hasTokens(config: Config): boolean {
  return TOKENS.some(([directive]) => config.text(directive) !== '')
}

/** The variables that `Redis.fromEnv()` of @upstash/redis reads. A real token is never printed; without one, any word works. */
export function upstashVariables(url: string, config: Config): string {
  const name =
    config.text('http-token') === '' && config.text('requirepass') !== '' ? 'requirepass' : 'http-token'
  return `UPSTASH_REDIS_REST_URL=${url} UPSTASH_REDIS_REST_TOKEN=${hasTokens(config) || config.text('requirepass') !== '' ? `<your ${name}>` : 'local'}`
}
