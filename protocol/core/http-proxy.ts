/** Chooses the proxy for a URL from the variables that curl reads, by curl's rules. */
import ipaddr from 'ipaddr.js';

type Variables = Readonly<Record<string, string | undefined>>;

const DEFAULT_PORT = 1080;

/** Returns the proxy with its scheme and port, or undefined for a direct connection. */
export function findProxy({ protocol, hostname }: URL, env: Variables): string | undefined {
  // A web server sets HTTP_PROXY from a request's header, so curl ignores that spelling.
  const ofScheme = protocol === 'https:' ? env.https_proxy || env.HTTPS_PROXY : env.http_proxy;
  const proxy = ofScheme || env.all_proxy || env.ALL_PROXY;
  const exempt = env.no_proxy || env.NO_PROXY || '';
  const host = hostname.replace(/^\[|\]$|\.$/g, '');
  if (!proxy || exempt === '*') return undefined;
  if (exempt.split(/[\s,]+/).some((entry) => matchesHost(entry.toLowerCase(), host)))
    return undefined;
  const [, scheme = 'http', authority = ''] = /^(?:(\w+):\/\/)?([^/]*)/.exec(proxy)!;
  const needsPort = !/:\d+$/.test(authority) && scheme.toLowerCase() !== 'https';
  return `${scheme.toLowerCase()}://${authority}${needsPort ? `:${DEFAULT_PORT}` : ''}`;
}

/** A name covers its subdomains, with or without a leading dot. An address may be a CIDR range. */
function matchesHost(entry: string, host: string): boolean {
  if (!ipaddr.isValid(host)) return `.${host}`.endsWith(`.${entry.replace(/^\.|\.$/g, '')}`);
  const [network = '', bits] = entry.split('/');
  if (!ipaddr.IPv4.isValidFourPartDecimal(network) && !ipaddr.IPv6.isValid(network)) return false;
  const [address, range] = [ipaddr.parse(host), ipaddr.parse(network)];
  const bitsMax = address.kind() === 'ipv4' ? 32 : 128;
  const length = Number(bits) || bitsMax;
  return address.kind() === range.kind() && length <= bitsMax && address.match(range, length);
}
