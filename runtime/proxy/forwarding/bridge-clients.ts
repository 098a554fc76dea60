/**
 * Recognizes the containers of this host. Linux accepts packets for a bridge's address on every
 * interface, so a neighbour with a route to that address would reach its listeners too.
 */
import { BlockList } from 'node:net';
import { networkInterfaces } from 'node:os';

/** Docker's name for the bridge of a user-defined network. */
const USER_BRIDGE = /^br-[\da-f]{12}$/;
/** Networks come and go, and listing the interfaces of a host with many containers is slow. */
const CACHE_MS = 1000;

export class BridgeClients {
  private readonly bridgeAddress: string;
  private subnets = new BlockList();
  private listedAtMs = -Infinity;

  constructor(bridgeAddress: string) {
    this.bridgeAddress = bridgeAddress;
  }

  /** Whether the IPv4 address is in the subnet of the default bridge or of a user-defined one. */
  has(client: string): boolean {
    if (performance.now() - this.listedAtMs < CACHE_MS && this.subnets.check(client)) return true;
    this.subnets = new BlockList();
    this.listedAtMs = performance.now();
    for (const [name, addresses = []] of Object.entries(networkInterfaces()))
      for (const { family, address, cidr } of addresses)
        if (family === 'IPv4' && cidr && (address === this.bridgeAddress || USER_BRIDGE.test(name)))
          this.subnets.addSubnet(address, Number(cidr.split('/')[1]));
    return this.subnets.check(client);
  }
}
