/**
 * The operator event stream: a snapshot of the state, then every later event once it is committed.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Launch } from '#actors/master/model/launch.ts';
import { snapshotTask } from '#actors/master/model/task-snapshot.ts';
import type { ClusterEvent } from '#actors/master/state/event-bus.ts';
import type { HttpReply, Timer } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { countEntries, SharedLimit, toHolder } from '#actors/shared/auth/shared-limit.ts';
import { encodeRecord, openRecords, type RecordStream } from '#actors/shared/http/record-stream.ts';
import { limits } from '#protocol/core/limits.ts';
import type { MediaType } from '#protocol/mesos/codec/codec.ts';
import {
  joinRecord,
  LazyMessage,
  type Steps,
  writeLazyMessage,
} from '#protocol/mesos/codec/incremental-writer.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { ResponseSlicer } from '../core/response-slicer.ts';
import { agentView, toTimeInfo } from '../views/agents.ts';
import { frameworkInfoView, frameworkView } from '../views/frameworks.ts';
import { getViewKey, mayInspect, redactTask } from '../views/redaction.ts';
import type { RegisteredAgent } from '../views/snapshot.ts';
import { buildFromSnapshot, stateView } from '../views/state.ts';
import { statusViews, taskView } from '../views/tasks.ts';
import { Usage } from '../views/usage.ts';

const HEARTBEAT_SECONDS = 15;

type Stream = RecordStream<'master.Event'>;

/**
 * The SUBSCRIBED event, followed by the events that occurred while its snapshot was being
 * serialized.
 */
interface InitialRecords {
  readonly caller: Caller;
  readonly mediaType: MediaType;
  readonly records: Uint8Array[];
}

interface Subscriber {
  readonly caller: Caller;
  readonly mediaType: MediaType;
  /** Set once all initial records are committed. */
  stream?: Stream;
  heartbeat?: Timer;
}

const streamLimit = new SharedLimit({
  what: 'event streams',
  limit: limits.operatorStreams,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'close one',
});

export class OperatorEvents {
  private readonly kernel: Kernel;
  private readonly slicer: ResponseSlicer;
  private readonly pendingInitials = new Set<InitialRecords>();
  /**
   * Oldest first. Copy-on-write, so that an event goes to exactly the subscribers that existed when
   * it occurred.
   */
  private subscribers: readonly Subscriber[] = [];

  constructor(kernel: Kernel, slicer: ResponseSlicer) {
    this.kernel = kernel;
    this.slicer = slicer;
  }

  subscribe(mediaType: MediaType, reply: HttpReply, caller: Caller): void {
    const admit = (initial: InitialRecords) => this.admit({ ...initial, caller }, reply);
    this.slicer.make(
      `SUBSCRIBE ${mediaType} ${getViewKey(caller)}`,
      this.begin(mediaType, caller),
      admit,
      reply,
    );
  }

  private *begin(mediaType: MediaType, caller: Caller): Steps<InitialRecords> {
    const initial: InitialRecords = { caller, mediaType, records: [] };
    this.pendingInitials.add(initial);
    this.listen();
    const get_state = yield* buildFromSnapshot(this.kernel, caller, stateView);
    const subscribed = new LazyMessage({
      get_state,
      heartbeat_interval_seconds: HEARTBEAT_SECONDS,
    });
    const event = new LazyMessage({ type: 'SUBSCRIBED', subscribed });
    const record = yield* joinRecord(yield* writeLazyMessage(event, 'master.Event', mediaType));
    initial.records.unshift(record, encodeRecord('master.Event', { type: 'HEARTBEAT' }, mediaType));
    this.pendingInitials.delete(initial);
    return initial;
  }

  private admit({ caller, mediaType, records }: InitialRecords, reply: HttpReply): void {
    const subscriber: Subscriber = { caller, mediaType };
    this.subscribers = [...this.subscribers, subscriber];
    this.listen();
    this.kernel.writes.afterCommit(() => {
      const gone = () => this.drop(subscriber);
      subscriber.stream = openRecords(reply, { name: 'master.Event', mediaType, gone });
      for (const record of records) subscriber.stream.sendRecord(record);
      this.scheduleHeartbeat(subscriber);
      // As in Mesos, evict the oldest subscriber, whose host may be long gone. Non-operators evict
      // only their own streams.
      const others = new Set(this.subscribers.filter((one) => one !== subscriber));
      const usage = countEntries(others, (one) => one.caller.name);
      if (streamLimit.hasRoom(usage, toHolder(caller))) return;
      const oldestOwn =
        this.subscribers.find((one) => one.caller.name === caller.name) ?? subscriber;
      this.drop(caller.may('operate') ? this.subscribers[0]! : oldestOwn);
    });
  }

  private scheduleHeartbeat(subscriber: Subscriber): void {
    subscriber.heartbeat = this.kernel.clock.after(HEARTBEAT_SECONDS * 1000, () => {
      // A master that is cut off may have been deposed, so it sends no heartbeats.
      if (this.kernel.leader.isReachable()) subscriber.stream?.send({ type: 'HEARTBEAT' });
      this.scheduleHeartbeat(subscriber);
    });
  }

  private drop(subscriber: Subscriber): void {
    subscriber.heartbeat?.cancel();
    subscriber.stream?.end();
    this.subscribers = this.subscribers.filter((other) => other !== subscriber);
    this.listen();
  }

  /** Listens only while there are subscribers, so that events cost nothing otherwise. */
  private listen(): void {
    const { eventBus } = this.kernel;
    const hasListeners = this.subscribers.length + this.pendingInitials.size > 0;
    eventBus.listener = hasListeners ? (change) => this.broadcast(change) : undefined;
    eventBus.counts.set('subscribers', this.subscribers.length);
  }

  private broadcast(change: ClusterEvent): void {
    const { kernel } = this;
    // A stream is authenticated only when it opens, and its user may have been removed since.
    for (const one of this.subscribers) if (!kernel.users.has(one.caller.name)) this.drop(one);
    const encoded = new Map<string, Uint8Array | undefined>();
    const getRecord = ({ caller, mediaType }: Subscriber | InitialRecords) => {
      const isOpen = !('launch' in change) || mayInspect(caller, change.launch);
      const key = `${mediaType} ${isOpen}`;
      if (!encoded.has(key)) {
        const event = toMesosEvent(kernel, change, isOpen);
        encoded.set(key, event && encodeRecord('master.Event', event, mediaType));
      }
      return encoded.get(key);
    };
    for (const initial of this.pendingInitials) {
      const record = getRecord(initial);
      if (record !== undefined) initial.records.push(record);
    }
    const { subscribers } = this;
    const records = subscribers.map(getRecord);
    kernel.writes.afterCommit(() => {
      for (const [index, record] of records.entries())
        if (record !== undefined) subscribers[index]!.stream?.sendRecord(record);
    });
  }
}

/** `isOpen`: whether the subscriber may see the task's details. */
function toMesosEvent(
  kernel: Kernel,
  change: ClusterEvent,
  isOpen: boolean,
): Mesos<'master.Event'> | undefined {
  const { type } = change;
  const toVisibleTask = (launch: Launch) =>
    isOpen ? snapshotTask(launch) : redactTask(snapshotTask(launch));
  switch (type) {
    case 'TASK_ADDED':
      return { type, task_added: { task: taskView(toVisibleTask(change.launch)) } };
    case 'TASK_UPDATED': {
      const task = toVisibleTask(change.launch);
      const status = statusViews({ ...task, history: task.history.slice(-1) })[0]!;
      const framework_id = { value: change.launch.framework.id };
      return { type, task_updated: { framework_id, status, state: status.state } };
    }
    case 'FRAMEWORK_ADDED':
    case 'FRAMEWORK_UPDATED': {
      const framework = { ...frameworkView(change.framework), unregistered_time: toTimeInfo(0) };
      return { type, [type.toLowerCase()]: { framework } };
    }
    case 'FRAMEWORK_REMOVED':
      return { type, framework_removed: { framework_info: frameworkInfoView(change.framework) } };
    case 'AGENT_ADDED': {
      const usage = new Usage();
      for (const { allocations } of change.agent.attempts.values())
        for (const allocation of allocations) usage.used.add(allocation);
      const agent = agentView(kernel, change.agent as RegisteredAgent, usage);
      const agent_info = { ...agent.agent_info, checkpoint: undefined };
      return { type, agent_added: { agent: { ...agent, agent_info } } };
    }
    case 'AGENT_REMOVED':
      // Mesos sends no event for an agent that is marked as gone.
      if (kernel.operators.maintenance.isGone(change.agent.id)) return undefined;
      return { type, agent_removed: { agent_id: { value: change.agent.id } } };
  }
}
