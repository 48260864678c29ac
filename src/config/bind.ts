/**
 * Interprets the arguments of the `bind` directive, such as `*` and `-::1`. A leading dash marks an address as optional.
 */

const ALL_IPV4 = '0.0.0.0'
const ALL_IPV6 = '::'

export function hostOfBindArgument(arg: string): string {
  const host = arg.replace(/^-/, '')
  if (host === '*') return ALL_IPV4
  return host === '::*' ? ALL_IPV6 : host
}

/** The addresses to listen on. */
export function bindHosts(args: readonly string[]): string[] {
  // All of IPv6 is opened only on request, because firewall rules often cover only IPv4.
  const isSkipped = (arg: string): boolean =>
    args.length > 1 && arg.startsWith('-') && hostOfBindArgument(arg) === ALL_IPV6
  const hosts = args.filter((arg) => !isSkipped(arg)).map(hostOfBindArgument)
  // A socket on all IPv6 addresses accepts IPv4 too, so it would conflict with a second one.
  return hosts.includes(ALL_IPV6) ? hosts.filter((host) => host !== ALL_IPV4) : hosts
}

/** The address that identifies the node, or undefined if it listens on all addresses. */
export function specificHost(args: readonly string[]): string | undefined {
  // In `bind 0.0.0.0 -::1`, the IPv6 loopback address is only an addition for local clients.
  return args
    .map(hostOfBindArgument)
    .find((host, index) => host !== ALL_IPV4 && host !== ALL_IPV6 && (host !== '::1' || index === 0))
}
