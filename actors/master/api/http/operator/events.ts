/** The operator's event stream: the state at one moment, then all that has happened since, each when it is decided. */
import { limits } from '../../../../../protocol/core/limits.ts';
import type { MediaType } from '../../../../../protocol/mesos/codec/codec.ts';
import {
  Long,
  longRecord,
  type Steps,
  writeLong,
} from '../../../../../protocol/mesos/codec/long-messages.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { HttpReply, Timer } from '../../../../ports/actor.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import { encodeRecord, openRecords, type RecordStream } from '../../../../shared/http/records.ts';
import type { Launch } from '../../../launches/launch.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import type { News } from '../../../metrics/recent/chronicle.ts';
import { shownOf } from '../../../metrics/recent/shown-task.ts';
import type { Slices } from '../slices.ts';
import { agentView, timeOf } from '../views/agents.ts';
import { frameworkInfoView, frameworkView } from '../views/frameworks.ts';
import type { RegisteredAgent } from '../views/snapshot.ts';
import { ofSnapshot, stateView } from '../views/state.ts';
import { statusViews, taskView } from '../views/tasks.ts';
import { Usage } from '../views/usage.ts';
import { mayLookInto, sightOf, withheld } from '../views/withheld.ts';

const HEARTBEAT_SECONDS = 15;

type Stream = RecordStream<'master.Event'>;

/** SUBSCRIBED, and the events between its moment and the time when it was written. */
interface Beginning {
  readonly caller: Caller;
  readonly mediaType: MediaType;
  readonly records: Uint8Array[];
}

interface Subscriber {
  readonly caller: Caller;
  readonly mediaType: MediaType;
  /** Once all of its beginning is decided. */
  stream?: Stream;
  heartbeat?: Timer;
}

export class OperatorEvents {
  private readonly kernel: Kernel;
  private readonly slices: Slices;
  private readonly beginnings = new Set<Beginning>();
  /** The oldest first. Replaced, never changed: an event goes to those who were there when it happened. */
  private subscribers: readonly Subscriber[] = [];

  constructor(kernel: Kernel, slices: Slices) {
    this.kernel = kernel;
    this.slices = slices;
  }

  subscribe(mediaType: MediaType, reply: HttpReply, caller: Caller): void {
    const admit = (beginning: Beginning) => this.admit({ ...beginning, caller }, reply);
    this.slices.make(
      `SUBSCRIBE ${mediaType} ${sightOf(caller)}`,
      this.begin(mediaType, caller),
      admit,
      reply,
    );
  }

  end(): void {
    for (const { heartbeat } of this.subscribers) heartbeat?.cancel();
  }

  private *begin(mediaType: MediaType, caller: Caller): Steps<Beginning> {
    const beginning: Beginning = { caller, mediaType, records: [] };
    this.beginnings.add(beginning);
    this.listen();
    const get_state = yield* ofSnapshot(this.kernel, caller, stateView);
    const subscribed = new Long({ get_state, heartbeat_interval_seconds: HEARTBEAT_SECONDS });
    const event = new Long({ type: 'SUBSCRIBED', subscribed });
    const record = yield* longRecord(yield* writeLong(event, 'master.Event', mediaType));
    beginning.records.unshift(
      record,
      encodeRecord('master.Event', { type: 'HEARTBEAT' }, mediaType),
    );
    this.beginnings.delete(beginning);
    return beginning;
  }

  private admit({ caller, mediaType, records }: Beginning, reply: HttpReply): void {
    const subscriber: Subscriber = { caller, mediaType };
    this.subscribers = [...this.subscribers, subscriber];
    this.listen();
    this.kernel.writes.afterwards(() => {
      const gone = () => this.drop(subscriber);
      subscriber.stream = openRecords(reply, { name: 'master.Event', mediaType, gone });
      for (const record of records) subscriber.stream.sendRecord(record);
      this.beat(subscriber);
      // As in Mesos the oldest makes room: it may be one whose machine has long gone. A user pushes out nobody else's.
      if (this.subscribers.length <= limits.operatorStreams) return;
      const own = this.subscribers.find((one) => one.caller.name === caller.name) ?? subscriber;
      this.drop(caller.may('operate') ? this.subscribers[0]! : own);
    });
  }

  private beat(subscriber: Subscriber): void {
    subscriber.heartbeat = this.kernel.clock.after(HEARTBEAT_SECONDS * 1000, () => {
      if (this.kernel.isHeard()) subscriber.stream?.send({ type: 'HEARTBEAT' });
      this.beat(subscriber);
    });
  }

  private drop(subscriber: Subscriber): void {
    subscriber.heartbeat?.cancel();
    subscriber.stream?.end();
    this.subscribers = this.subscribers.filter((other) => other !== subscriber);
    this.listen();
  }

  /** Without subscribers no event is made. */
  private listen(): void {
    const { chronicle } = this.kernel;
    const isWanted = this.subscribers.length + this.beginnings.size > 0;
    chronicle.listener = isWanted ? (news) => this.tell(news) : undefined;
    chronicle.counts.set('subscribers', this.subscribers.length);
  }

  private tell(news: News): void {
    const { kernel } = this;
    for (const one of this.subscribers) if (!kernel.people.has(one.caller.name)) this.drop(one);
    const written = new Map<string, Uint8Array | undefined>();
    const recordFor = ({ caller, mediaType }: Subscriber | Beginning) => {
      const isOpen = !('launch' in news) || mayLookInto(caller, news.launch);
      const key = `${mediaType} ${isOpen}`;
      if (!written.has(key)) {
        const event = eventOf(kernel, news, isOpen);
        written.set(key, event && encodeRecord('master.Event', event, mediaType));
      }
      return written.get(key);
    };
    for (const beginning of this.beginnings) {
      const record = recordFor(beginning);
      if (record !== undefined) beginning.records.push(record);
    }
    const { subscribers } = this;
    const records = subscribers.map(recordFor);
    kernel.writes.afterwards(() => {
      for (const [index, record] of records.entries())
        if (record !== undefined) subscribers[index]!.stream?.sendRecord(record);
    });
  }
}

/** `isOpen`: for one who may look into the task. */
function eventOf(kernel: Kernel, news: News, isOpen: boolean): Mesos<'master.Event'> | undefined {
  const { type } = news;
  const shown = (launch: Launch) => (isOpen ? shownOf(launch) : withheld(shownOf(launch)));
  switch (type) {
    case 'TASK_ADDED':
      return { type, task_added: { task: taskView(shown(news.launch)) } };
    case 'TASK_UPDATED': {
      const task = shown(news.launch);
      const status = statusViews({ ...task, history: task.history.slice(-1) })[0]!;
      const framework_id = { value: news.launch.framework.id };
      return { type, task_updated: { framework_id, status, state: status.state } };
    }
    case 'FRAMEWORK_ADDED':
    case 'FRAMEWORK_UPDATED': {
      const framework = { ...frameworkView(news.framework), unregistered_time: timeOf(0) };
      return { type, [type.toLowerCase()]: { framework } };
    }
    case 'FRAMEWORK_REMOVED':
      return { type, framework_removed: { framework_info: frameworkInfoView(news.framework) } };
    case 'AGENT_ADDED': {
      const usage = new Usage();
      for (const { holdings } of news.agent.attempts.values())
        for (const holding of holdings) usage.used.add(holding);
      const agent = agentView(kernel, news.agent as RegisteredAgent, usage);
      const agent_info = { ...agent.agent_info, checkpoint: undefined };
      return { type, agent_added: { agent: { ...agent, agent_info } } };
    }
    case 'AGENT_REMOVED':
      // Mesos tells nothing of one that is marked as gone.
      if (kernel.operators.maintenance.isGone(news.agent.id)) return undefined;
      return { type, agent_removed: { agent_id: { value: news.agent.id } } };
  }
}
