/** Bind hosts [Rule]: converts the words of the directive `bind` to the addresses on which a node listens. */

/** `*` and `-::*` as redis.conf writes them; a leading dash allows an address to be missing on this machine. */
export function bindHosts(words: readonly string[]): string[] {
  const hosts = words.map((word) => word.replace(/^-/, '')).map((word) => (word === '*' ? '0.0.0.0' : word))
  const plain = hosts.map((host) => (host === '::*' ? '::' : host))
  return plain.filter((host, i) => !host.includes(':') || !words[i]!.startsWith('-') || plain.length === 1)
}
