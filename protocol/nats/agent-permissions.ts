/**
 * The NATS permissions of a joined host's agent (docs/design/access.md#joined-hosts).
 * tests/cluster/hostile-agent.system.test.ts checks that everything else is denied.
 */
import { ANY_HOST, createSubjects, hostInboxPrefix } from './subjects.ts';

/**
 * Matches the inbox of every connection: `_INBOX.<id>`, `_MZ_INBOX.<role>.<id>`, `_MZ_INBOX.<user
 * or host>.<name>.<id>`.
 */
const standardInboxes = ['_INBOX.*', '_MZ_INBOX.*.*', '_MZ_INBOX.*.*.*'];

/**
 * Returns the allow lists. Never combine them with `allow_responses`: any requester could then
 * choose a subject on which the agent may publish.
 */
export function agentPermissions(
  cluster: string,
  host: string,
  replyPrefixes: readonly string[] = [],
): { publish: string[]; subscribe: string[] } {
  const subjects = createSubjects(cluster);
  const inboxes = [...standardInboxes, ...replyPrefixes.map((prefix) => `${prefix}.*`)];
  return {
    publish: [
      `${subjects.fromHost(host)}.>`,
      subjects.agentRequest('*'),
      // For the files of other agents, which require a grant. The other subjects here contain
      // unguessable tokens.
      subjects.atHost(undefined),
      subjects.atHost('*'),
      // A task's `uris` may name world-readable znodes.
      subjects.znode('get'),
      ...inboxes.flatMap((inbox) => [`${inbox}.at.${host}.>`, `${inbox}.at.${ANY_HOST}.>`]),
    ],
    subscribe: [
      subjects.toHost(host),
      subjects.leaderAnnouncement(),
      subjects.atHost(host),
      subjects.logLevel(),
      subjects.inspectStart(),
      `${hostInboxPrefix(host)}.>`,
    ],
  };
}
