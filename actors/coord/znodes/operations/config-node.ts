/**
 * `/zookeeper/config`, which lists the members in the format of ZooKeeper's dynamic configuration.
 * Only a configuration entry changes it.
 */
import type { Zxid } from '#protocol/core/ids.ts';
import type { Configuration, TreeEvent } from '#protocol/znodes/operations.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { createEvent } from '../model/acl.ts';
import type { Tree } from '../store/tree.ts';

/**
 * Lists the servers by id. Returns undefined if an address is not known yet.
 *
 * Curator replaces its connect string by the client addresses in this list. So they appear only if
 * an operator wrote all of them: a guess may be unreachable, and a part would get all the clients.
 */
function formatConfig({ members, observers = [] }: Configuration, zxid: Zxid): string | undefined {
  const servers = [
    ...members.map(({ id, address }) => ({ id, address, role: 'participant' })),
    ...observers.map(({ id, address }) => ({ id, address, role: 'observer' })),
  ].sort((one, other) => one.id - other.id);
  const hasGuess = servers.some(({ address }) => address?.endsWith(';guess'));
  const lines: string[] = [];
  for (const { id, address, role } of servers) {
    if (address === undefined) return undefined;
    const [ports, client] = address.split(';');
    lines.push(`server.${id}=${ports}:${role}${hasGuess ? '' : `;${client}`}`);
  }
  return [...lines, `version=${zxid.toString(16)}`].join('\n');
}

/**
 * Writes the configuration with `zxid` as its version. Returns false, changing nothing, if it lacks
 * a time or an address.
 */
export function writeConfigNode(
  tree: Tree,
  configuration: Configuration,
  zxid: Zxid,
  events: TreeEvent[],
): boolean {
  const node = tree.find(CONFIG_PATH);
  const { wallMs } = configuration;
  const text = wallMs === undefined ? undefined : formatConfig(configuration, zxid);
  if (node === undefined || wallMs === undefined || text === undefined) return false;
  tree.setData(node, new Uint8Array(Buffer.from(text)), zxid, wallMs);
  events.push(createEvent('dataChanged', CONFIG_PATH, node.acl));
  return true;
}
