/**
 * Every NATS subject of the system, with its publishers and subscribers. `docs/reference/subjects.md` and the NATS
 * permissions (permissions.ts) are generated from this table. The rows of the master's endpoints come from endpoints.ts.
 */
import { assert } from '../core/errors.ts';
import type { SessionReplies, ZnodeRequestName } from '../znodes/znode-api.ts';
import { masterEndpointList } from './endpoints.ts';
import type { Role } from './subjects.ts';

export interface SubjectRow {
  /** The subject without its first token, the cluster name. `*` matches one token and `>` the rest. */
  readonly pattern: string;
  readonly publishes: readonly Role[];
  readonly listens: readonly Role[];
  readonly kind: 'request' | 'event' | 'message';
  readonly description: string;
}

const everyone: readonly Role[] = ['coord', 'master', 'agent', 'client'];
const actors: readonly Role[] = ['coord', 'master', 'agent'];
const requestRows =
  <Name extends string>(area: string, server: Role) =>
  (name: Name, description: string): SubjectRow => ({
    pattern: `${area}.${name}`,
    publishes: everyone,
    listens: [server],
    kind: 'request',
    description,
  });
const znode = requestRows<ZnodeRequestName>('znode', 'coord');
const session = requestRows<keyof SessionReplies>('session', 'coord');

/** The endpoints for agents share the row `agent.request.*`. */
const endpointRows = masterEndpointList
  .filter(({ permission }) => permission !== 'agent')
  .map(
    ({ name, description }): SubjectRow => ({
      pattern: name,
      publishes: everyone,
      listens: ['master'],
      kind: 'request',
      description,
    }),
  );

export const subjectTable: readonly SubjectRow[] = [
  ...endpointRows,
  {
    pattern: 'task.at.*',
    publishes: everyone,
    listens: ['agent'],
    kind: 'message',
    description:
      'Standard input, signals and forwarded connections from one client to one task; only the client and the agent know the token. `files-<agentId>`: file requests, which need a grant.',
  },
  {
    pattern: 'task.at.*.*',
    publishes: everyone,
    listens: [],
    kind: 'message',
    description:
      'The same for the agent of a joined host, `<host>.<token>`, which is the only subscriber. It can reply only under `<inbox>.at.<host>.`.',
  },
  {
    pattern: 'task.events.*',
    publishes: ['master'],
    listens: everyone,
    kind: 'event',
    description: 'Every state change of a task, after it is committed.',
  },
  {
    pattern: 'task.logs.*.stdout',
    publishes: ['master', 'agent'],
    listens: everyone,
    kind: 'event',
    description: 'The stdout of a followed task.',
  },
  {
    pattern: 'task.logs.*.stderr',
    publishes: ['master', 'agent'],
    listens: everyone,
    kind: 'event',
    description: 'The stderr of a followed task.',
  },
  znode('create', 'Creates a znode: persistent, ephemeral (in a session) or sequential.'),
  znode('get', "A znode's data and Stat."),
  znode('get.bulk', 'The data of several znodes, as many as fit into a message.'),
  znode('set', "Replaces a znode's data."),
  znode('delete', 'Deletes a znode without children.'),
  znode('exists', 'Whether a znode exists, and its Stat.'),
  znode('children', 'Names of the children, in pages.'),
  znode('multi', 'Several writes, all or nothing.'),
  znode('sync', 'Replies once this member has applied everything committed before the request.'),
  znode('sessions', 'Which of the given sessions are not open.'),
  znode('acl.get', 'The access control list of a znode.'),
  znode('acl.set', 'Replaces the access control list of a znode.'),
  znode(
    'reconfig',
    'Changes the members of the quorum; replies once the removed members can be stopped.',
  ),
  session('open', 'Opens a session, or attaches one to the member that replies.'),
  session('ping', 'Keeps a session alive; any request of the session does so too.'),
  session('close', 'Closes a session; its ephemeral znodes are deleted.'),
  {
    pattern: 'session.at.*.>',
    publishes: everyone,
    listens: ['coord'],
    kind: 'request',
    description:
      'Requests of a session, sent to the coord that owns it: `<owner>.<znode request>`, `<owner>.ping`.',
  },
  {
    pattern: 'as.*.*.*',
    publishes: ['master'],
    listens: ['master'],
    kind: 'request',
    description:
      'Any request to the master on behalf of a user: `as.<owner>.task.submit`. Users may publish only under their own name.',
  },
  {
    pattern: 'framework.alive.*',
    publishes: everyone,
    listens: ['master'],
    kind: 'message',
    description: "The reply subject of heartbeats to a user's framework.",
  },
  {
    pattern: 'log.level',
    publishes: everyone,
    listens: actors,
    kind: 'request',
    description: 'Reads or temporarily changes the log level. Every matching process replies.',
  },
  {
    pattern: 'inspect.start',
    publishes: everyone,
    listens: actors,
    kind: 'request',
    description:
      'Takes a lease on the inspection of all actors, one kind, or one actor. Every process that hosts actors replies.',
  },
  {
    pattern: 'inspect.*.>',
    publishes: actors,
    listens: everyone,
    kind: 'event',
    description:
      'The events of an inspected actor, `<kind>.<id>`, as JSON in the format of `@statelyai/inspect`.',
  },
  {
    pattern: 'quorum.all',
    publishes: ['coord'],
    listens: ['coord'],
    kind: 'message',
    description: 'Messages from the leading coord to all members.',
  },
  {
    pattern: 'quorum.member.*',
    publishes: ['coord'],
    listens: ['coord'],
    kind: 'message',
    description: 'Messages to one member.',
  },
  {
    pattern: 'quorum.bulk.*',
    publishes: ['coord'],
    listens: ['coord'],
    kind: 'message',
    description: 'Snapshots and catch-up, on a separate connection.',
  },
  {
    pattern: 'quorum.state',
    publishes: ['client', 'coord', 'master'],
    listens: ['coord'],
    kind: 'request',
    description:
      'Every member replies with its role, ballot, commit index, zxid and version, even without a quorum.',
  },
  {
    pattern: 'server.events',
    publishes: ['client', 'master'],
    listens: ['coord', 'master'],
    kind: 'request',
    description:
      'Every coord, master and supervisor replies with the starts, exits, elections and pauses that it has recorded, even without a quorum.',
  },
  {
    pattern: 'master.to.*',
    publishes: ['agent'],
    listens: ['master'],
    kind: 'message',
    description: 'Registrations, status updates and usage reports from agents to a master.',
  },
  {
    pattern: 'supervisors.*',
    publishes: ['master'],
    listens: ['master'],
    kind: 'request',
    description:
      'Host management requests that the leading master forwards to `any` supervisor or to `all`. On `heard` and `unheard`, supervisors report which routes work.',
  },
  {
    pattern: 'history.all',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'Each master announces how far its replica of the task history reaches.',
  },
  {
    pattern: 'history.to.*',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'A master fetches missing task history from another master.',
  },
  {
    pattern: 'secrets.all',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'Replication of sealed task secrets between masters.',
  },
  {
    pattern: 'replicas.sources.>',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'Replication of encrypted sources between masters: `all`, or `to.<master>`.',
  },
  {
    pattern: 'submissions.all',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description:
      'The leader announces which task requests it has handled, and standbys forward those that it has missed.',
  },
  {
    pattern: 'agent.to.*',
    publishes: ['master'],
    listens: ['agent'],
    kind: 'message',
    description: "Messages from a master to an agent; each carries the master's epoch.",
  },
  {
    pattern: 'agent.to.*.*',
    publishes: ['master'],
    listens: [],
    kind: 'message',
    description:
      'The same for the agent of a joined host, `<host>.<id>`, which is the only subscriber.',
  },
  {
    pattern: 'agent.of.*.>',
    publishes: [],
    listens: ['master'],
    kind: 'message',
    description:
      'Everything that the agent of a joined host sends; only that host may publish under its name. `to.<master>`: agent messages; `seek`: leader discovery; `report`: problems of the host; `pass.<subject>`: output and inspection events, which the leader validates and republishes.',
  },
  {
    pattern: 'agent.all',
    publishes: ['master'],
    listens: ['agent'],
    kind: 'event',
    description: 'A new leader announces itself, so that agents can register.',
  },
  {
    pattern: 'agent.request.*',
    publishes: ['agent'],
    listens: ['master'],
    kind: 'request',
    description:
      'Requests from agents to the leader: `inputs` and `source` of their tasks, `login` to authenticate a client of their HTTP port, `task` to relay a request of a task, and `leader` to find it without a session.',
  },
];

/** Returns the description of a pattern, which must be in the table. */
export function describeSubject(pattern: string): string {
  const row = subjectTable.find((each) => each.pattern === pattern);
  assert(row !== undefined, `${pattern} is in the subject table`);
  return row.description;
}
