/**
 * Converts the arguments of the `bind` directive to listen addresses.
 */

/** Accepts redis.conf syntax such as `*` and `-::*`. A leading dash marks an address as optional. */
export function bindHosts(args: readonly string[]): string[] {
  const hosts = args.map((arg) => arg.replace(/^-/, '')).map((arg) => (arg === '*' ? '0.0.0.0' : arg))
  const plain = hosts.map((host) => (host === '::*' ? '::' : host))
  return plain.filter((host, i) => !host.includes(':') || !args[i]!.startsWith('-') || plain.length === 1)
}
