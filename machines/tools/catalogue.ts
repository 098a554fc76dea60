/**
 * Catalogue of all statecharts in machines/: their purpose, the meaning of their events, and sample
 * inputs for exploring them.
 */

import type { AnyStateMachine, EventObject } from 'xstate';
import { agentMachine } from '../agent/agent.ts';
import { contenderMachine } from '../quorum/contender.ts';
import { coordinatorMachine } from '../quorum/coordinator.ts';
import { quiescenceMachine } from '../quorum/quiescence.ts';
import { sessionMachine } from '../quorum/session.ts';
import { agentStatusMachine } from '../scheduling/agent-status.ts';
import { frameworkMachine } from '../scheduling/framework.ts';
import { hostMachine } from '../scheduling/host.ts';
import { launchMachine } from '../scheduling/launch.ts';
import { masterMachine } from '../scheduling/master.ts';
import { receiverMachine } from '../scheduling/receiver.ts';
import { retentionMachine } from '../scheduling/retention.ts';
import { subscriptionMachine } from '../scheduling/subscription.ts';
import { taskMachine } from '../scheduling/task.ts';
import { childMachine } from '../supervisor/child.ts';
import { rotationMachine } from '../supervisor/rotation.ts';
import { supervisorMachine } from '../supervisor/supervisor.ts';
import { upgradeMachine } from '../supervisor/upgrade.ts';
import { attemptCharts } from './attempt-charts.ts';
import { serviceCharts } from './service-charts.ts';

export interface Chart {
  /** The machine's id and the base name of its file. */
  readonly name: string;
  /** The subdirectory of machines/ that contains the file. */
  readonly directory: string;
  readonly machine: AnyStateMachine;
  /** A short description for the README. */
  readonly purpose: string;
  /** The meaning of each event. */
  readonly events: Readonly<Record<string, string>>;
  /**
   * Sample payloads that cover the different transitions. Events that are not listed have no
   * payload.
   */
  readonly samples?: Readonly<Record<string, readonly Omit<EventObject, 'type'>[]>>;
  /** Machine inputs from which the exploration starts. */
  readonly inputs: readonly unknown[];
}

const sampleRound = { ballot: 1, startedMs: 0, intervalMs: 1000, deadlineMs: 1000 };

export const charts: readonly Chart[] = [
  {
    name: 'coordinator',
    directory: 'quorum',
    machine: coordinatorMachine,
    purpose:
      'The role of one quorum member. It recovers its log, catches up if its disk may not vote yet, observes while it is not a voter, follows a leader, and runs for election when the leader is silent.',
    events: {
      RECOVERED: 'the log has been read; `mayVote` is false if the disk is new or has lost data',
      ADMITTED:
        'a committed configuration names this disk, and the disk has the log up to that configuration',
      RETIRED: 'a committed configuration lists this member as an observer, or omits it',
      LEADER_LOST: 'no message from a leader has arrived within the election timeout',
      PRE_VOTE_WON: 'a majority would follow this member',
      ELECTED: 'a majority has promised this member’s ballot',
      SUPERSEDED: 'another member leads with, or has been promised, a higher ballot',
      ELECTION_TIMED_OUT: 'no majority answered the pre-vote or the prepare in time',
      MAJORITY_LOST: 'the leader has lost contact with its majority, or is no longer a member',
      LEADERSHIP_TRANSFERRED: 'the leader steps down because the other members are clearly faster',
      STOPPED: 'the process stops',
    },
    samples: { RECOVERED: [{ mayVote: true }, { mayVote: false }] },
    inputs: [undefined],
  },
  {
    name: 'quiescence',
    directory: 'quorum',
    machine: quiescenceMachine,
    purpose:
      'The idle mode of one quorum member: while no requests arrive, the leader sends about one round of heartbeats per second and the other members sleep in between. Any request wakes all members.',
    events: {
      ROUND_STARTED: 'the leader is idle and starts a round of heartbeats',
      ROUND_ANNOUNCED: 'the leader has announced how long the next round may take',
      ROUND_CONFIRMED: 'a majority has acknowledged the round’s heartbeat',
      QUIESCE_RECEIVED: 'an idle follower or observer has received the leader’s announcement',
      DEADLINE_MOVED:
        'session reports need an earlier round, or a heartbeat has arrived and its announcement is due',
      WOKEN: 'a request or a probe has arrived, or an expected message is overdue',
      STOPPED: 'the process stops',
    },
    samples: {
      ROUND_STARTED: [{ round: sampleRound }],
      QUIESCE_RECEIVED: [{ round: sampleRound }],
      DEADLINE_MOVED: [{ deadlineMs: 500 }],
      WOKEN: [{ nowMs: 700 }],
    },
    inputs: [undefined],
  },
  {
    name: 'session',
    directory: 'quorum',
    machine: sessionMachine,
    purpose:
      'A client’s session with the quorum: it is attached to one coord, suspended while the client looks for another, and expired only when the quorum says so.',
    events: {
      ATTACHED: 'a coord has opened or attached the session, and is now its owner',
      OWNER_LOST:
        'the owner is unreachable, is cut off from the quorum, or no longer owns the session',
      EXPIRED: 'the quorum has rejected an attach because the session has ended',
      REOPENED: 'the client opens a new session in place of the expired one',
      CLOSE_REQUESTED: 'the application has called `close`',
      CLOSE_SENT: 'the client has asked the quorum to close the session',
      CLOSED: 'the session has ended, or the client has stopped waiting for that',
    },
    inputs: [undefined],
  },
  {
    name: 'contender',
    directory: 'quorum',
    machine: contenderMachine,
    purpose:
      'A contender for a lock, a semaphore lease or a leadership: it creates an ephemeral sequential znode, waits until no other znode blocks it, and holds the lock until it leaves or its session may have expired.',
    events: {
      NODE_CREATED: 'the contender’s znode exists',
      ACQUIRED: 'no znode blocks the contender, and its session lease is long enough',
      LEAVE_REQUESTED: 'the application releases the lock or stops waiting',
      NODE_GONE: 'the znode has been deleted, or was never created',
      LOST: 'the session has ended or may have, another client has deleted the znode, or a request has failed permanently',
    },
    inputs: [undefined],
  },
  {
    name: 'master',
    directory: 'scheduling',
    machine: masterMachine,
    purpose:
      'A master: it runs for election with an ephemeral sequential znode, recovers its state, leads, and discards the leadership when its session or its candidate znode is lost.',
    events: {
      SESSION_CONNECTED: 'the master’s session is established',
      SESSION_EXPIRED: 'the quorum has ended the session, and with it the candidate’s znode',
      ELECTED: 'the candidate’s znode is the lowest',
      RECOVERED: 'tasks, agents and frameworks have been read from the znodes',
      QUORUM_LOST:
        'the quorum has been unreachable for so long that another master may have been elected',
      QUORUM_RESTORED: 'the quorum answers again, in the same session',
      DEPOSED: 'the candidate’s znode is gone, or a write of this leadership has failed',
      STOPPED: 'the process stops',
    },
    inputs: [undefined],
  },
  {
    name: 'agent',
    directory: 'agent',
    machine: agentMachine,
    purpose:
      'An agent’s relation to the masters. It recovers its attempts, detects the leader, registers, and reregisters whenever the leader changes or falls silent. Its tasks keep running meanwhile.',
    events: {
      RECOVERED: 'the journal has been read and all its attempts have been recovered',
      LEADER_DETECTED: 'the agent is not registered with the current leader',
      REGISTERED: 'the leader has registered the agent, and its epoch is on disk',
      PINGS_MISSED: 'no ping from the leader has arrived within the announced timeout',
      REREGISTRATION_REQUESTED: 'the leader does not know this agent',
      DUPLICATE_DETECTED: 'another agent with this id has answered the leader',
      STOP_REQUESTED: 'the agent has been asked to shut down',
      DRAINED: 'no attempt is running, and the status updates are acknowledged or have timed out',
    },
    inputs: [undefined],
  },
  {
    name: 'retention',
    directory: 'scheduling',
    machine: retentionMachine,
    purpose:
      'How a master keeps track of the task requests that it hears: a standby subtracts the leader’s receipts from them, so that it can serve the rest after a failover.',
    events: {
      RECEIPTS_FOUND: 'the tree shows that leaders write receipts',
      RECEIPTS_MISSING: 'there are no receipts, so a master that does not lead must not listen',
      GAP_SUSPECTED: 'the connection or the session is new, or a receipt is missing',
      RECEIPTS_READ: 'the receipts in the tree have been applied',
      ELECTED: 'the master is the leader, and has applied its predecessor’s last receipts',
      DEPOSED: 'the leadership has ended',
      STOPPED: 'the process stops',
    },
    inputs: [undefined],
  },
  {
    name: 'receiver',
    directory: 'scheduling',
    machine: receiverMachine,
    purpose: 'The leading master’s requests to the webhook or to the heartbeat URL.',
    events: {
      REQUEST_SENT: 'changes of the problems, or a heartbeat, are due',
      ACCEPTED: 'the response has a 2xx status',
      FAILED: 'it has another status, or none has arrived in time',
      URL_REMOVED: 'an operator has removed or replaced the URL',
    },
    inputs: [undefined],
  },
  {
    name: 'agent-status',
    directory: 'scheduling',
    machine: agentStatusMachine,
    purpose:
      'An agent as the leading master sees it: it registers, is offered to frameworks unless it is drained or stopping, becomes unreachable when it misses pings, and is finally removed.',
    events: {
      REGISTERED: 'the agent has registered with this leader, for the first time or again',
      EPOCH_ACCEPTED: 'the agent has stored the leader’s epoch',
      DRAINED: 'an operator has drained the agent',
      UNDRAINED: 'an operator has undrained the agent',
      STOP_ANNOUNCED: 'the agent is shutting down and rejects launches',
      RESTART_ANNOUNCED: 'the agent is shutting down, leaves its tasks running and will be back',
      CONTACT_LOST: 'the ping timeout has expired, or the agent has exited while it had tasks',
      MASS_FAILURE_DETECTED: 'contact was lost with many agents at once, this one included',
      REMOVAL_DUE: 'the removal timeout has expired',
      LEFT: 'the agent has exited and has no tasks',
      REMOVED: 'no task waits for the overdue agent any more, or its host is down for maintenance',
      MARKED_GONE: 'an operator has marked the agent as permanently gone',
    },
    inputs: [undefined],
  },
  {
    name: 'task',
    directory: 'scheduling',
    machine: taskMachine,
    purpose:
      'A task from its submission to its final state. It has Mesos’ states, plus blocked and queued before staging. The leading master runs the chart and stores its snapshot in a znode.',
    events: {
      DEPENDENCIES_FINISHED: 'every task in `dependsOn` has ended in the required state',
      DEPENDENCY_FAILED: 'a task in `dependsOn` has ended in a state other than the required one',
      DEPENDENCIES_CHANGED: 'a user has replaced the task’s `dependsOn`',
      POSTPONED: 'no dependency blocks the task, but its start time is in the future',
      BEGIN_REACHED: 'the task’s start time has been reached',
      REQUEUE_REQUESTED: 'a user has requested that the task run again under the same id',
      AGENT_LOST:
        'the attempt was lost with its host, or to its host’s lack of memory, and the task may be requeued; the attempt does not count against its retries',
      LAUNCHED: 'the allocator has placed the task on an agent, and the launch is committed',
      RETRY_DUE: 'the delay before the next attempt has elapsed',
      ATTEMPT_YIELDED: 'the run of a workflow has ended a transition, in whatever way',
      TRIGGERED: 'an idle run has an event, a timer that is due, or a step that has ended',
      RUN_FINISHED: 'the machine of a run has reached its final state, and its steps have ended',
      LOST_ATTEMPT_FINISHED:
        'an attempt that was given up with its agent has succeeded, and no later one has started',
      KILL_REQUESTED: 'a kill has been requested',
      HELD: 'a user has put the task on hold',
      RELEASED: 'the hold has been released',
      ATTEMPT_STAGING: 'the agent is back and has not started the attempt yet',
      ATTEMPT_STARTING: 'the agent is starting the attempt',
      ATTEMPT_RUNNING: 'the attempt’s process is running',
      ATTEMPT_FINISHED: 'the process has exited with 0',
      ATTEMPT_FAILED: 'the process has exited with another code, or could not be launched',
      ATTEMPT_FAILED_PERMANENTLY: 'the process has exited with a code that is not retried',
      ATTEMPT_KILLED: 'the agent has killed the process',
      ATTEMPT_LOST: 'the attempt’s outcome is unknown, or it was abandoned with its agent',
      ATTEMPT_REFUSED:
        'the agent has rejected the launch; the attempt does not count against the task’s retries',
      ATTEMPT_DRAINED:
        'the attempt was killed by a drain or by preemption; it does not count against the task’s retries',
      AGENT_UNREACHABLE: 'the agent has missed its pings',
    },
    inputs: [{ attempts: 2 }],
  },
  {
    name: 'launch',
    directory: 'scheduling',
    machine: launchMachine,
    purpose:
      'A launched task as the leading master sees it, from the accepted offer until the framework acknowledges the terminal status.',
    events: {
      KILL_REQUESTED:
        'the framework has requested a kill or is torn down, or the task is drained or preempted',
      ATTEMPT_STAGING: 'the agent is back and has not started the attempt yet',
      ATTEMPT_STARTING: 'the agent is starting the attempt',
      ATTEMPT_RUNNING: 'the attempt’s process is running',
      ATTEMPT_FINISHED: 'the process has exited with 0',
      ATTEMPT_FAILED: 'the process has exited with another code, or could not be launched',
      ATTEMPT_KILLED: 'the agent has killed the process',
      ATTEMPT_LOST:
        'the outcome is unknown, the agent was removed, or the agent rejected the launch',
      AGENT_UNREACHABLE: 'the agent has missed its pings',
      END_ACKNOWLEDGED: 'the framework has acknowledged the last of its statuses',
    },
    inputs: [undefined],
  },
  ...attemptCharts,
  {
    name: 'framework',
    directory: 'scheduling',
    machine: frameworkMachine,
    purpose:
      'A framework as the master sees it, with Mesos’ subscription, suppression and failover: resources are offered to one that is subscribed and not suppressed.',
    events: {
      SUBSCRIBE_RECEIVED: 'an instance of the framework wants to subscribe',
      SUBSCRIBED: 'the subscription is committed',
      RECOVERED: 'a new leader has recovered the framework from its znode',
      UPDATED: 'the framework has called UPDATE_FRAMEWORK',
      SUPPRESSED: 'the framework wants no offers for now',
      REVIVED: 'the framework wants offers again',
      DISCONNECTED: 'the framework’s connection has closed',
      TORN_DOWN:
        'the framework or an operator has requested its teardown, which kills all its tasks',
    },
    samples: {
      SUBSCRIBE_RECEIVED: [{ failoverTimeoutMs: 1000 }],
      UPDATED: [{ failoverTimeoutMs: 1000 }],
    },
    inputs: [{ failoverTimeoutMs: 1000 }],
  },
  {
    name: 'subscription',
    directory: 'scheduling',
    machine: subscriptionMachine,
    purpose:
      'A subscription as the framework sees it: the framework resubscribes whenever the leading master changes, the connection breaks or an event is lost, until it is closed or torn down.',
    events: {
      OPENED: 'the framework wants to be subscribed',
      CONNECTED: 'there is a connection to NATS',
      DISCONNECTED: 'the connection to NATS is lost, and with it perhaps messages in flight',
      SUBSCRIBED: 'the master has replied, and the SUBSCRIBED event has arrived',
      DEFERRED: 'there is no leader, or it is overloaded',
      REJECTED: 'the master has rejected the subscription as invalid',
      LOST: 'an event or a reply is missing, or the master does not know the subscription',
      DISMISSED: 'the master has ended the subscription: another instance took its place',
      TORN_DOWN: 'the framework is torn down: its id can never subscribe again',
      CLOSED: 'the framework’s process is shutting down',
    },
    inputs: [undefined],
  },
  ...serviceCharts,
  {
    name: 'supervisor',
    directory: 'supervisor',
    machine: supervisorMachine,
    purpose:
      'The start and the stop of a host’s supervisor: what a signal, an error or a child’s exit means at each moment, and whether tasks keep running.',
    events: {
      PREPARED: 'the data directory is locked, and the children have what they need to start',
      CONNECTED: 'the children are started, and the supervisor has its NATS connection, if any',
      HANDOVER_RESUMED: 'likewise in an upgrade, with the children of the previous supervisor',
      CHILDREN_READY: 'the host’s servers are ready, or an upgrade has finished restarting them',
      NO_OTHER_CLUSTER_FOUND:
        'the NATS server is the host’s own, or no other cluster answers on it',
      ANNOUNCED: 'the command has reported that the host is ready',
      CHILD_EXITED: 'a child has exited unexpectedly',
      HOST_REMOVED: 'the cluster has removed this host',
      FAILED: 'a step of the start has failed, or an exception was not caught',
      STOP_REQUESTED: 'a signal has arrived; `tasks` says whether tasks keep running',
      STOPPED: 'all children have exited',
    },
    samples: {
      CHILD_EXITED: [{}, { isFatal: true }, { isFatal: true, isDuplicate: true }],
      STOP_REQUESTED: [{ tasks: 'requeueTasks' }, { tasks: 'keepTasks' }],
    },
    inputs: [undefined, { isJoined: true }, { isHandover: true }],
  },
  {
    name: 'child',
    directory: 'supervisor',
    machine: childMachine,
    purpose:
      'A process that the supervisor keeps running. It is restarted with exponential backoff after an unexpected exit, and stopped with a signal followed by SIGKILL.',
    events: {
      START_REQUESTED: 'the cluster starts, a coord was added, or the process is being restarted',
      STOP_REQUESTED: 'the cluster stops, a coord was removed, or the process is being restarted',
      EXITED: 'the process has exited or could not be spawned; `isFatal` if a restart cannot help',
      REMOVED: 'the process is no longer part of the cluster',
    },
    samples: {
      STOP_REQUESTED: [{ signal: 'SIGTERM', graceMs: 5000 }],
      EXITED: [{ isFatal: false }, { isFatal: true }],
    },
    inputs: [undefined],
  },
  {
    name: 'rotation',
    directory: 'supervisor',
    machine: rotationMachine,
    purpose:
      'The rotation of the cluster’s secrets: all hosts accept the new secret, then use it, and then refuse the old one.',
    events: {
      REQUESTED: 'an operator has run `mesozoo rotate`',
      SECRETS_EXPOSED: 'a host with a coord or master has left',
      ALL_APPLIED: 'every host has applied the phase, except agent-only hosts that are away',
    },
    samples: {
      REQUESTED: [false, true].map((isHeld) => ({ id: 'a', isHeld })),
      SECRETS_EXPOSED: [{ id: 'b' }],
    },
    inputs: [{ id: 'a' }, { id: 'a', isHeld: true }],
  },
  {
    name: 'host',
    directory: 'scheduling',
    machine: hostMachine,
    purpose:
      'A host from its join until it leaves, as the leading master sees it. `mesozoo host ls` shows the state. A host that is down or unhealthy degrades the cluster.',
    events: {
      AGENTS_READY: 'all agents of the host that are in service are connected, and have no fault',
      AGENT_AWAITED: 'an agent is not connected, but still has time to register',
      AGENT_FAULTY: 'an agent has a fault or a launch problem, or is silent while another answers',
      AGENTS_SILENT: 'no agent of the host answers, and the time to register is over',
      AGENTS_DRAINED: 'all agents of the host are drained, gone or down for maintenance',
      LEAVE_REQUESTED: '`mesozoo leave` has marked the host as leaving in the registry',
      LEAVE_CANCELLED: '`mesozoo leave --cancel` has removed that mark',
      REMOVED: 'the host is no longer in the registry, so its key is revoked',
    },
    inputs: [undefined],
  },
  {
    name: 'upgrade',
    directory: 'supervisor',
    machine: upgradeMachine,
    purpose:
      'The upgrade of a cluster to another release. It can be rolled back until it is finalized. The host registry stores the state, and `mesozoo upgrade status` shows it.',
    events: {
      UPGRADE_REQUESTED: 'the hosts have tested the release, and the cluster is healthy',
      ROLLBACK_REQUESTED: 'an operator runs `mesozoo upgrade rollback`',
      FINALIZE_REQUESTED: '`mesozoo upgrade finalize` has found the release on every host',
      HOSTS_DONE: 'every host has carried out the request',
    },
    inputs: [undefined],
  },
];
