/**
 * Converts the arguments of the `bind` directive to listen addresses.
 */

/** Accepts redis.conf syntax such as `*` and `-::*`. A leading dash marks an address as optional. */
export function bindHosts(words: readonly string[]): string[] {
  const hosts = words.map((word) => word.replace(/^-/, '')).map((word) => (word === '*' ? '0.0.0.0' : word))
  const plain = hosts.map((host) => (host === '::*' ? '::' : host))
  return plain.filter((host, i) => !host.includes(':') || !words[i]!.startsWith('-') || plain.length === 1)
}
