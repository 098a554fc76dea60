/**
 * Divides an IPv4 subnet such as `172.18.0.0/16`. Its lower half has the gateway and the fixed
 * addresses. Docker assigns only from the upper half, so it never gives away that of a stopped instance.
 */
import { MesozooError } from '#protocol/core/errors.ts';

const GATEWAY_OFFSET = 1;
const FIRST_FIXED_OFFSET = 2;

/** Returns the engine's `IPAMConfig` of a network. */
export function planSubnet(subnet: string) {
  const { first, prefixLength, halfSize } = parseSubnet(subnet);
  return {
    Subnet: subnet,
    Gateway: formatAddress(first + GATEWAY_OFFSET),
    IPRange: `${formatAddress(first + halfSize)}/${prefixLength + 1}`,
  };
}

/** `index` counts from 0. Throws LAUNCH_FAILED if the subnet is too small. */
export function getFixedAddress(subnet: string, index: number): string {
  const { first, halfSize } = parseSubnet(subnet);
  const capacity = halfSize - FIRST_FIXED_OFFSET;
  if (index < capacity) return formatAddress(first + FIRST_FIXED_OFFSET + index);
  throw new MesozooError(
    'LAUNCH_FAILED',
    `the subnet ${subnet} has addresses for only ${capacity} instances: give the Docker engine default-address-pools with larger subnets`,
  );
}

function parseSubnet(subnet: string) {
  const [address, length] = subnet.split('/') as [string, string];
  const first = address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
  const prefixLength = Number(length);
  return { first, prefixLength, halfSize: 2 ** (31 - prefixLength) };
}

function formatAddress(address: number): string {
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join('.');
}
