/**
 * Every NATS subject of the system, who publishes on it and who listens. No subject string stands anywhere else.
 * `docs/reference/subjects.md` and NATS' permissions (permissions.ts) are made from this table.
 */
import type { AgentRequestName } from '../agents/agent-api.ts';
import { machineOf } from '../agents/agent-ids.ts';
import type { VolumeRequestName } from '../agents/volume-api.ts';
import { LOCAL_USER, tokenOf } from '../auth/owners.ts';
import type { UserRequestName } from '../auth/user-api.ts';
import type { MachineRequestName } from '../cluster/machine-api.ts';
import type { OverviewRequestName } from '../cluster/overview-api.ts';
import type { PolicyRequestName, RoleRequestName } from '../cluster/role-api.ts';
import { assert } from '../core/errors.ts';
import type { AgentId, Epoch, MasterId, MemberId, TaskId } from '../core/ids.ts';
import type { CronRequestName } from '../tasks/cron-api.ts';
import type { TaskRequestName } from '../tasks/task-api.ts';
import type { SessionReplies, ZnodeRequestName } from '../znodes/znode-api.ts';

export type Role = 'coord' | 'master' | 'agent' | 'client';

export interface SubjectRow {
  /** `*` stands for one token, `>` for the rest; without the cluster's name, which is the first token. */
  readonly pattern: string;
  readonly publishes: readonly Role[];
  readonly listens: readonly Role[];
  readonly kind: 'request' | 'event' | 'message';
  readonly description: string;
}

const everyone: readonly Role[] = ['coord', 'master', 'agent', 'client'];
const actors: readonly Role[] = ['coord', 'master', 'agent'];
const requestsOf =
  <Name extends string>(area: string, answerer: Role) =>
  (name: Name, description: string): SubjectRow => ({
    pattern: `${area}.${name}`,
    publishes: everyone,
    listens: [answerer],
    kind: 'request',
    description,
  });
const task = requestsOf<TaskRequestName>('task', 'master');
const cron = requestsOf<CronRequestName>('cron', 'master');
const role = requestsOf<RoleRequestName>('role', 'master');
const volume = requestsOf<VolumeRequestName>('volume', 'master');
const policy = requestsOf<PolicyRequestName>('policy', 'master');
const cluster = requestsOf<AgentRequestName | OverviewRequestName>('cluster', 'master');
const user = requestsOf<UserRequestName>('user', 'master');
const machine = requestsOf<MachineRequestName>('machine', 'master');
const znode = requestsOf<ZnodeRequestName>('znode', 'coord');
const session = requestsOf<keyof SessionReplies>('session', 'coord');

export const subjectTable: readonly SubjectRow[] = [
  task('submit', 'Submits a task; answered when the tree has it.'),
  task('get', 'One task: its request, state, attempt and history.'),
  task('list', 'Tasks in pages, by filter.'),
  task('search', 'Tasks by words, counted and sorted: any part of the list, a line for each.'),
  task('kill', 'Kills a task: SIGTERM, then after a grace SIGKILL.'),
  task('many', 'Does the same with all tasks that a filter names.'),
  task('retry', 'A task that has ended runs again, as a new one.'),
  task('hold', 'A task that waits does not start until it is released.'),
  task('release', 'A held task may start.'),
  task('change', 'A task that waits gets another queue, priority, resources or times.'),
  task('requeue', 'A task that runs is ended and waits again, under the same id.'),
  task('explain', 'Why a task is where it is, and what it waits for.'),
  task('wait', 'Answered when tasks have ended, or when a time is over.'),
  task('plan', 'What would become of a request: where it would run, or why it would wait.'),
  task('usage', 'What ended tasks have used, by owner and day.'),
  task('history', 'The copies of the history of ended tasks, and what is wrong with them.'),
  task('output', 'A piece of what a task has written.'),
  task('follow', 'Lease on the live output of a task.'),
  task('files', 'Where the agent of a task serves its files, and a grant for them.'),
  task('inputs', 'Which agents have what the dependencies of a task have made, with grants.'),
  task('exec', 'Runs a further command inside a running task.'),
  task('stats', 'What running tasks of all frameworks use, in pages.'),
  task('signal', 'Sends a signal to a running task.'),
  task('attach', 'Where the agent of a running task hears what is sent to the task.'),
  {
    pattern: 'task.at.*',
    publishes: everyone,
    listens: ['agent'],
    kind: 'message',
    description:
      'Standard input, signals and connections of one client for one task; the token is known to the two alone. `files-<agentId>`: questions about files, with a grant.',
  },
  {
    pattern: 'task.at.*.*',
    publishes: everyone,
    listens: [],
    kind: 'message',
    description:
      'The same for the agent of a joined machine, `<machine>.<token>`, which alone listens. It can answer only below `<inbox>.at.<machine>.`.',
  },
  {
    pattern: 'task.events.*',
    publishes: ['master'],
    listens: everyone,
    kind: 'event',
    description: 'Every change of state of a task, after it was decided.',
  },
  {
    pattern: 'task.logs.*.stdout',
    publishes: ['master', 'agent'],
    listens: everyone,
    kind: 'event',
    description: 'What a followed task writes to stdout.',
  },
  {
    pattern: 'task.logs.*.stderr',
    publishes: ['master', 'agent'],
    listens: everyone,
    kind: 'event',
    description: 'What a followed task writes to stderr.',
  },
  cron('add', 'Adds a schedule, which submits a task whenever it is due.'),
  cron('get', 'One schedule, with its next and its last run.'),
  cron('list', 'Schedules in pages.'),
  cron('remove', 'Removes a schedule; what it has submitted goes on.'),
  cron('pause', 'A schedule submits nothing until it is resumed.'),
  cron('resume', 'A paused schedule goes on with its next time.'),
  znode('create', 'Creates a znode: persistent, ephemeral (in a session) or sequential.'),
  znode('get', "A znode's data and Stat."),
  znode('get.many', 'Data of several znodes, as many as fit a message.'),
  znode('set', "Replaces a znode's data."),
  znode('delete', 'Deletes a znode without children.'),
  znode('exists', 'Whether a znode exists, and its Stat.'),
  znode('children', 'Names of the children, in pages.'),
  znode('multi', 'Several writes, all or nothing.'),
  znode('sync', 'Answers when this member has applied all that was decided before.'),
  znode('acl.get', 'The access control list of a znode.'),
  znode('acl.set', 'Replaces the access control list of a znode.'),
  znode(
    'reconfig',
    'Changes the members of the quorum; answered when those who leave can be stopped.',
  ),
  session('open', 'Opens a session, or attaches one to the member that answers.'),
  session('ping', 'Keeps a session alive; any request of the session does so too.'),
  session('close', 'Closes a session; its ephemerals go with it.'),
  {
    pattern: 'session.at.*.>',
    publishes: everyone,
    listens: ['coord'],
    kind: 'request',
    description:
      'Requests of a session, to the member that holds it: `<holder>.<znode request>`, `<holder>.ping`.',
  },
  {
    pattern: 'cluster.state',
    publishes: everyone,
    listens: ['master'],
    kind: 'request',
    description: 'Agents, masters, coords and counts of tasks.',
  },
  cluster('agents', 'Agents in pages, with those that are drained or gone for good.'),
  cluster(
    'overview',
    'How full the cluster is, what needs a look, and the last hour by the minute.',
  ),
  cluster('search', 'Agents by words and state, counted and sorted, with what they hold and use.'),
  cluster('frameworks', 'Frameworks in pages; or one, with its offers and tasks.'),
  cluster('quorum', 'The leading master, and how each coord is.'),
  cluster('drain', 'An agent gets nothing new; what runs there may end within a time.'),
  cluster('undrain', 'A drained agent gets tasks again.'),
  cluster('unreserve', 'What frameworks have reserved on an agent for a role is free again.'),
  cluster('gone', 'An agent is gone for good: what it ran is lost, its id never registers again.'),
  {
    pattern: 'metrics.get',
    publishes: everyone,
    listens: ['master'],
    kind: 'request',
    description: 'RAR, TSD, RU, TSR and counters.',
  },
  role('set', 'Changes settings of a role; it is made where it is not there.'),
  role('remove', 'Takes the settings of a role away.'),
  role('list', 'Roles in pages: settings, guarantee, what is held, runs and waits.'),
  role('preview', 'What changes of roles and policy would come to; nothing is changed.'),
  role('apply', 'Changes several roles and the policy: all, or nothing.'),
  volume('create', 'Makes a volume: a directory on one agent that outlives its tasks.'),
  volume('list', 'Volumes in pages, those of frameworks too.'),
  volume('remove', 'Destroys a volume that no task needs, with all that is in it.'),
  policy('get', 'By which policy resources are given.'),
  policy('set', 'Another policy, from now on; what runs, waits and is offered stays.'),
  machine('invite', 'An invitation for one more machine, which holds for an hour.'),
  machine('list', 'The machines of the cluster, and what each runs.'),
  machine('leave', 'Takes a machine out when its tasks have ended, and revokes its key.'),
  user('add', 'Adds a user, or changes his account and groups.'),
  user('remove', 'A user may do nothing any more; his tasks go on.'),
  user('list', 'Users in pages.'),
  user('get', 'One user, with all that he is granted.'),
  user('password', 'The password of a user, for NATS and HTTP; or a new one.'),
  user('grant', 'Gives a right to a user or a group.'),
  user('revoke', 'Takes a right back.'),
  user('grants', 'All rights that were granted.'),
  user('audit', 'Who did what, when, from where; the newest first, in pages.'),
  {
    pattern: 'as.*.*.*',
    publishes: ['master'],
    listens: ['master'],
    kind: 'request',
    description:
      'Every request to the master, of an owner: `as.<owner>.task.submit`. Each user may publish under his own name alone.',
  },
  {
    pattern: 'framework.call',
    publishes: everyone,
    listens: ['master'],
    kind: 'request',
    description: "A call of a framework, in Mesos' form: SUBSCRIBE, ACCEPT, DECLINE, KILL, …",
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
    description: 'How much processes log; changes it for a time. Each one that is meant answers.',
  },
  {
    pattern: 'inspect.start',
    publishes: everyone,
    listens: actors,
    kind: 'request',
    description:
      'Lease on the inspection of actors: of all, a kind, or one. Every process that hosts actors answers.',
  },
  {
    pattern: 'inspect.*.>',
    publishes: actors,
    listens: everyone,
    kind: 'event',
    description:
      'What an inspected actor does, `<kind>.<id>`, in the form of `@statelyai/inspect`, as JSON.',
  },
  {
    pattern: 'quorum.all',
    publishes: ['coord'],
    listens: ['coord'],
    kind: 'message',
    description: 'Messages of the leading coord to all members.',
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
    description: 'Snapshots and catch-up, on a connection of its own.',
  },
  {
    pattern: 'quorum.state',
    publishes: ['coord', 'master'],
    listens: ['coord'],
    kind: 'request',
    description: 'Every member answers: role, ballot, decided slot, zxid.',
  },
  {
    pattern: 'master.to.*',
    publishes: ['agent'],
    listens: ['master'],
    kind: 'message',
    description: 'Registration, status updates and usage of agents to a master.',
  },
  {
    pattern: 'supervisors.*',
    publishes: ['master'],
    listens: ['master'],
    kind: 'request',
    description: 'What the leading master was asked about machines, to `any` supervisor or `all`.',
  },
  {
    pattern: 'history.all',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'How far the copy of the history reaches that a master has.',
  },
  {
    pattern: 'history.to.*',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'A master fetches from another what its history lacks.',
  },
  {
    pattern: 'secrets.all',
    publishes: ['master'],
    listens: ['master'],
    kind: 'message',
    description: 'Masters hand each other the sealed secrets of tasks.',
  },
  {
    pattern: 'agent.to.*',
    publishes: ['master'],
    listens: ['agent'],
    kind: 'message',
    description: 'Orders of a master to an agent; each carries the epoch.',
  },
  {
    pattern: 'agent.to.*.*',
    publishes: ['master'],
    listens: [],
    kind: 'message',
    description: 'The same to an agent of a joined machine, `<machine>.<id>`, which alone listens.',
  },
  {
    pattern: 'agent.of.*.>',
    publishes: [],
    listens: ['master'],
    kind: 'message',
    description:
      'All that the agent of a joined machine says, which alone publishes under its name: `to.<master>`, `seek` (who leads?), and `pass.<subject>` (output and inspection, which the leader checks and publishes).',
  },
  {
    pattern: 'agent.all',
    publishes: ['master'],
    listens: ['agent'],
    kind: 'event',
    description: 'A new leader says who it is, and that agents can register now.',
  },
  {
    pattern: 'agent.ask.*',
    publishes: ['agent'],
    listens: ['master'],
    kind: 'request',
    description:
      'What agents ask the leader, those of joined machines too: `inputs` of their tasks, and whose a `login` at their HTTP port is.',
  },
];

/** What the table says of a pattern that stands in it. */
export function descriptionOf(pattern: string): string {
  const row = subjectTable.find((each) => each.pattern === pattern);
  assert(row !== undefined, `${pattern} is a subject of the table`);
  return row.description;
}

/** Where a role's connections listen for answers; clients use the NATS default. */
export const inboxPrefixes: Readonly<Record<Role, string>> = {
  coord: '_MZ_INBOX.coord',
  master: '_MZ_INBOX.master',
  agent: '_MZ_INBOX.agent',
  client: '_INBOX',
};

/** Where the agent of a joined machine listens for answers. */
export function inboxOfMachine(machine: string): string {
  return `_MZ_INBOX.machine.${machine}`;
}

/** Which machine alone hears what is sent to `inbox`; undefined for anybody else's. */
export function machineOfInbox(inbox: string): string | undefined {
  return /^_MZ_INBOX\.machine\.([^.]+)\./.exec(inbox)?.[1];
}

/** The joined machine whose agent listens on a subject that `task.files`, `task.attach` or `task.exec` has told. */
export function machineAt(subject: string): string | undefined {
  return /^[^.]+\.task\.at\.([^.]+)\.[^.]+$/.exec(subject)?.[1];
}

/** No machine has this name. */
export const ANY_MACHINE = '_all';

/**
 * The part of a connection's inbox into which the agent of a joined machine may publish, or with ANY_MACHINE all of them.
 * One more token must follow at least.
 */
export function inboxFor(inbox: string, machine: string | undefined): string {
  return machine === undefined ? inbox : `${inbox}.at.${machine}`;
}

/** In characters, of up to three bytes each: what we publish on must fit the server's `max_control_line`. */
const INBOX_LENGTH_MAX = 1024;

/**
 * A reply subject, or the subject for watch events, is chosen by the caller but published on with our rights:
 * anything but an inbox would let a client speak with our voice.
 */
export function isInbox(subject: string): boolean {
  return (
    (subject.startsWith('_INBOX.') || subject.startsWith('_MZ_INBOX.')) &&
    subject.length <= INBOX_LENGTH_MAX &&
    !/[\s*>]/.test(subject) &&
    !subject.includes('..') &&
    !subject.endsWith('.')
  );
}

/**
 * Members of one queue share the requests. Each leadership has a queue of its own: a paused former leader that could
 * not withdraw then takes no share from the new one, which gets every request too.
 */
export const queues = {
  coords: 'coords',
  supervisors: 'supervisors',
  leadingMaster: (epoch: Epoch) => `leading-master-${epoch}`,
} as const;

/** NATS services that the endpoints belong to. With 20 letters a text fits into the table of `nats service ls`. */
export const services = {
  'mesozoo-cluster': 'State and settings.',
  'mesozoo-cron': 'Tasks on schedules.',
  'mesozoo-frameworks': 'Calls of frameworks.',
  'mesozoo-sessions': 'Sessions of clients.',
  'mesozoo-tasks': 'Runs tasks.',
  'mesozoo-znodes': 'The tree of znodes.',
} as const;
export type ServiceName = keyof typeof services;

/** Under which the output of one part is published: that of the first, or only one, under the id alone. */
export function outputTopic(taskId: string, rank: number): string {
  return rank === 0 ? taskId : `${taskId}_${rank}`;
}

function machineToken(agentId: string): string {
  const machine = machineOf(agentId);
  return machine === undefined ? '' : `${machine}.`;
}

/**
 * Builds the subjects of one cluster; `mz` by default. With `owner`: those on which he asks the master, and hears of
 * his tasks. `*` is for listeners: every owner but `local`.
 */
export function subjectsOf(cluster: string, owner: string = LOCAL_USER) {
  const token = owner === '*' ? owner : tokenOf(owner);
  const owned = owner === LOCAL_USER ? cluster : `${cluster}.as.${token}`;
  const ofMachine = (machine: string) => `${cluster}.agent.of.${machine}`;
  const taskAt = (agentId: string, token: string) =>
    `${cluster}.task.at.${machineToken(agentId)}${token}`;
  return {
    /** Every request to the master: each has two tokens. */
    requests: () => `${owned}.*.*`,
    user: (name: UserRequestName) => `${owned}.user.${name}`,
    task: (name: TaskRequestName) => `${owned}.task.${name}`,
    taskEvents: (id: TaskId | '*') => `${owned}.task.events.${id}`,
    taskLogs: (id: TaskId | '*', stream: 'stdout' | 'stderr') =>
      `${owned}.task.logs.${id}.${stream}`,
    filesAt: (agentId: string) => taskAt(agentId, `files-${agentId}`),
    taskAt,
    cron: (name: CronRequestName) => `${owned}.cron.${name}`,
    znode: (name: ZnodeRequestName) => `${cluster}.znode.${name}`,
    session: (name: keyof SessionReplies) => `${cluster}.session.${name}`,
    /** `run` is new at each start of the member: requests to a former run find no responder, and the client attaches again. */
    atMember: (member: MemberId, run: string) => `${cluster}.session.at.${member}-${run}.>`,
    /**
     * `token` is new with each attachment and known to the session's client alone: who knows only the id of a session,
     * which every Stat of its ephemerals tells, can ask nothing in its name.
     */
    holder: (member: MemberId, run: string, token: string) =>
      `${cluster}.session.at.${member}-${run}.${token}`,
    atHolder: (holder: string, name: ZnodeRequestName | 'ping') => `${holder}.${name}`,
    atAnyHolder: (name: ZnodeRequestName) => `${cluster}.session.at.*.*.${name}`,
    clusterState: () => `${owned}.cluster.state`,
    agents: (name: AgentRequestName) => `${owned}.cluster.${name}`,
    overview: (name: OverviewRequestName) => `${owned}.cluster.${name}`,
    metrics: () => `${owned}.metrics.get`,
    role: (name: RoleRequestName) => `${owned}.role.${name}`,
    policy: (name: PolicyRequestName) => `${owned}.policy.${name}`,
    volume: (name: VolumeRequestName) => `${owned}.volume.${name}`,
    frameworkCall: () => `${owned}.framework.call`,
    frameworkAlive: (streamId: string) => `${owned}.framework.alive.${streamId}`,
    logLevel: () => `${cluster}.log.level`,
    inspectStart: () => `${cluster}.inspect.start`,
    /** Ids may have dots, as those of attempts have; what no subject can hold is replaced. */
    inspect: (kind: string, id: string) =>
      `${cluster}.inspect.${kind}.${id.replace(/[^\x21-\x7e]|[*>]|^\.|\.$|\.(?=\.)/g, '_')}`,
    /** For listeners: of all actors, or of one kind. */
    inspectAll: (kind: string | '*' = '*') => `${cluster}.inspect.${kind}.>`,
    quorumAll: () => `${cluster}.quorum.all`,
    quorumMember: (member: MemberId) => `${cluster}.quorum.member.${member}`,
    quorumBulk: (member: MemberId) => `${cluster}.quorum.bulk.${member}`,
    quorumState: () => `${cluster}.quorum.state`,
    /** `machine`: from the agent of a joined one. */
    toMaster: (id: MasterId, machine?: string) =>
      machine === undefined ? `${cluster}.master.to.${id}` : `${ofMachine(machine)}.to.${id}`,
    ofMachine,
    /** All subjects of `toAgent`, and of `taskAt`, for the agents of one machine; undefined: for those of none. */
    toMachine: (machine: string) => `${cluster}.agent.to.${machine}.*`,
    atMachine: (machine: string | undefined) =>
      `${cluster}.task.at.${machine === undefined ? '' : `${machine}.`}*`,
    seekLeader: (machine: string) => `${ofMachine(machine)}.seek`,
    passOn: (machine: string, subject: string) => `${ofMachine(machine)}.pass.${subject}`,
    whoLeads: () => `${cluster}.agent.all`,
    agentAsks: (name: 'inputs' | 'login' | '*') => `${cluster}.agent.ask.${name}`,
    machine: (name: MachineRequestName) => `${owned}.machine.${name}`,
    supervisors: (which: 'any' | 'all') => `${cluster}.supervisors.${which}`,
    secrets: () => `${cluster}.secrets.all`,
    historyAll: () => `${cluster}.history.all`,
    historyTo: (id: MasterId) => `${cluster}.history.to.${id}`,
    toAgent: (id: AgentId) => `${cluster}.agent.to.${machineToken(id)}${id}`,
  };
}
export type Subjects = ReturnType<typeof subjectsOf>;
