/**
 * The allowlist of endpoints for the web UI. The master's NATS connection has more permissions than
 * any client, so nothing else is relayed. Each endpoint authorizes the user itself.
 */
import { masterEndpointList } from '../../protocol/nats/endpoints.ts';
import type { Subjects } from '../../protocol/nats/subjects.ts';

const ZNODE_READS = ['get', 'children', 'acl.get'] as const;

/**
 * Returns a function that maps an endpoint name to its subject, or to undefined if it is not
 * allowed.
 */
export function createSubjectResolver(subjects: Subjects): (name: string) => string | undefined {
  const table = new Map<string, string>();
  for (const { name, webUi } of masterEndpointList)
    if (webUi) table.set(name, subjects.endpoint(name));
  for (const name of ZNODE_READS) table.set(`znode.${name}`, subjects.znode(name));
  return (name) => {
    const agentId = /^task\.at\.files-([\w-]{1,128})$/.exec(name)?.[1];
    return agentId === undefined ? table.get(name) : subjects.filesAt(agentId);
  };
}
