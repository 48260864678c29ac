/**
 * Interprets the arguments of the `bind` directive, such as `*` and `-::1`. A leading dash marks an address as optional.
 */

const ALL_IPV4 = '0.0.0.0'
const ALL_IPV6 = '::'

function hostOfBindArgument(arg: string): string {
  const host = arg.replace(/^-/, '')
  if (host === '*') return ALL_IPV4
  return host === '::*' ? ALL_IPV6 : host
}

export function requiredHosts(args: readonly string[]): string[] {
  return args.filter((arg) => !arg.startsWith('-')).map(hostOfBindArgument)
}

/** The addresses to listen on. Required ones come first, because gossip and local tools use the first address. */
export function bindHosts(args: readonly string[]): string[] {
  const hosts = requiredHosts(args)
  for (const host of args.filter((arg) => arg.startsWith('-')).map(hostOfBindArgument)) {
    // All of IPv6 is opened only on request, because firewall rules often cover only IPv4.
    if (host === ALL_IPV6 && args.length > 1) continue
    if (!hosts.some((other) => covers(other, host) || covers(host, other))) hosts.push(host)
  }
  // A socket on all IPv6 addresses accepts IPv4 too, so it would conflict with a second one.
  return hosts.includes(ALL_IPV6) ? hosts.filter((host) => host !== ALL_IPV4) : hosts
}

/** The address that identifies the node, or undefined if it listens on all addresses. */
export function specificHost(args: readonly string[]): string | undefined {
  const hosts = bindHosts(args)
  // Gossip listens only on the first address, so peers could not reach one that it does not cover.
  return hosts.find((host) => host !== ALL_IPV4 && host !== ALL_IPV6 && covers(hosts[0]!, host))
}

/** Whether a socket that is bound to `bound` receives the traffic for `host`. */
export function covers(bound: string, host: string): boolean {
  return bound === host || bound === ALL_IPV6 || (bound === ALL_IPV4 && !host.includes(':'))
}
