/** IPv4 and IPv6 addresses and CIDR ranges, as `ip` ACLs specify them: `address` or `address/bits`. */
import ipaddr from 'ipaddr.js';

type Address = ipaddr.IPv4 | ipaddr.IPv6;

interface Range {
  readonly address: Address;
  readonly prefixBits: number;
}

/** ACL checks parse the same few addresses again and again. The cache never affects a result. */
const CACHE_SIZE_MAX = 1024;
const cache = new Map<string, Range | undefined>();

/** Returns undefined if the text is neither an address nor a range. */
export function parseAddressRange(text: string): Range | undefined {
  if (!cache.has(text)) {
    if (cache.size >= CACHE_SIZE_MAX) cache.clear();
    cache.set(text, parseUncached(text));
  }
  return cache.get(text);
}

/** Returns false if either argument is malformed, or if the address families differ. */
export function isWithin(address: string, range: string): boolean {
  const host = parseAddressRange(address);
  const network = parseAddressRange(range);
  if (host === undefined || network === undefined) return false;
  return (
    host.prefixBits === countBits(host.address) &&
    host.address.kind() === network.address.kind() &&
    host.address.match(network.address, network.prefixBits)
  );
}

function parseUncached(text: string): Range | undefined {
  const [, addressText = '', bits] = /^([0-9a-f:.]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  const address = parseAddress(addressText);
  if (address === undefined) return undefined;
  const prefixBits = Number(bits ?? countBits(address));
  return prefixBits <= countBits(address) ? { address, prefixBits } : undefined;
}

/** An IPv4-mapped IPv6 address (`::ffff:10.0.0.1`) is returned as IPv4. */
function parseAddress(text: string): Address | undefined {
  const dottedQuad = /(?<=^|:)\d{1,3}(\.\d{1,3}){3}$/;
  if (text.includes('.') && !dottedQuad.test(text)) return undefined;
  // ZooKeeper reads `010` as decimal, and ipaddr.js would read it as octal.
  const decimal = text.replace(dottedQuad, (quad) => quad.split('.').map(Number).join('.'));
  if (ipaddr.IPv4.isValidFourPartDecimal(decimal)) return ipaddr.IPv4.parse(decimal);
  // ipaddr.js would treat `::10.0.0.1` as IPv4-mapped.
  const ipv6 = decimal.replace(/^::(?=\d+\.)/, '::0:');
  return ipaddr.IPv6.isValid(ipv6) ? ipaddr.process(ipv6) : undefined;
}

function countBits(address: Address): number {
  return address.kind() === 'ipv4' ? 32 : 128;
}
