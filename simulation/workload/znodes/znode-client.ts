/**
 * A znode client over NATS that issues random operations and records them in the history: writes to
 * a private znode (whose version must increase by one each time), writes to shared registers,
 * multis on a pair of znodes, sequential and ephemeral creates, reads and watches.
 */

import type { Result } from '#actors/client/contract.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import type { StatBody, ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { ClientOperation, History, HistoryEntry } from '../../records/znode-history.ts';
import { workloadPaths } from '../../records/znode-paths.ts';

export interface ZnodeClientOptions {
  readonly name: string;
  readonly cluster: string;
  readonly history: History;
  readonly random: SeededRandom;
  readonly registers: number;
  readonly thinkMs: readonly [number, number];
  readonly outstandingMax: number;
  readonly sessionTimeoutMs: number;
  /** Run number of the client's process. */
  readonly run: number;
}

type Kind =
  | 'own'
  | 'register'
  | 'compareAndSet'
  | 'pair'
  | 'failingMulti'
  | 'sequential'
  | 'deleteSequential'
  | 'ephemeral'
  | 'read'
  | 'readLinearizable'
  | 'watch'
  | 'children'
  | 'sync';

const WEIGHTS: Readonly<Record<Kind, number>> = {
  own: 6,
  register: 4,
  compareAndSet: 2,
  pair: 2,
  failingMulti: 1,
  sequential: 2,
  deleteSequential: 1,
  ephemeral: 1,
  read: 3,
  readLinearizable: 2,
  watch: 3,
  children: 1,
  sync: 0.5,
};

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (data: unknown) =>
  data instanceof Uint8Array ? new TextDecoder().decode(data) : undefined;

export class ZnodeClient implements Actor {
  private readonly ports: Ports;
  private readonly options: ZnodeClientOptions;
  private readonly session: SessionClient;
  private readonly written: string;
  private sessions = 0;
  private ownWrites = 0;
  /** A write to the private znode failed, so its versions are no longer predictable. */
  private ownDirty = false;
  private ownReady = false;
  private counter = 0;
  private readonly sequential: string[] = [];
  private issuing = true;
  outstanding = 0;
  /** The final write has succeeded. */
  probed = false;

  constructor(ports: Ports, options: ZnodeClientOptions) {
    this.ports = ports;
    this.options = options;
    this.written = `${options.name}.${options.run}`;
    this.session = new SessionClient(ports, {
      cluster: options.cluster,
      timeoutMs: options.sessionTimeoutMs,
      reopen: true,
    });
  }

  start(): void {
    this.session.onState((state) => {
      if (state === 'expired') this.newSession();
    });
    this.session.onEvent((event) => {
      const { history, name } = this.options;
      history.events.push({
        client: name,
        session: this.sessionName,
        type: event.type,
        path: event.path,
        zxid: event.zxid,
        at: history.nextPosition(name),
      });
    });
    this.session.open();
    this.newSession();
    this.next();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.session.close(done);
  }

  /** Outstanding requests still complete. */
  stopIssuing(): void {
    this.issuing = false;
  }

  /** Issues a final write, which must succeed after all faults are healed. */
  probe(): void {
    if (this.probed) return;
    const path = workloadPaths.register(0);
    const data = this.unique();
    this.issueRecorded('set', path, data, 'set', { path, data: bytes(data) }, (answer) => {
      if (answer.ok) this.probed = true;
    });
  }

  get state(): string {
    return this.session.state;
  }

  private get sessionName(): string {
    return `${this.written}.${this.sessions}`;
  }

  private newSession(): void {
    this.sessions++;
    this.ownWrites = 0;
    this.ownDirty = false;
    this.ownReady = false;
    this.setUp();
  }

  private setUp(): void {
    const create = (path: string) => {
      this.session.request('create', { path }, () => undefined);
    };
    create(workloadPaths.root);
    create(workloadPaths.queue);
    create(workloadPaths.ephemerals);
    for (let index = 0; index < this.options.registers; index++)
      create(workloadPaths.register(index));
    for (const path of workloadPaths.pair) create(path);
    const session = this.sessions;
    this.session.request(
      'create',
      { path: workloadPaths.own(this.sessionName), data: bytes('0') },
      (answer) => {
        if (answer.ok && session === this.sessions) this.ownReady = true;
      },
    );
  }

  private next(): void {
    const { thinkMs, random, outstandingMax } = this.options;
    this.ports.clock.after(random.between(...thinkMs), () => {
      if (this.issuing && this.outstanding < outstandingMax && this.ownReady) this.issue();
      this.next();
    });
  }

  private issue(): void {
    const { random, registers } = this.options;
    const register = workloadPaths.register(random.below(registers));
    const actions: Readonly<Record<Kind, () => void>> = {
      own: () => this.writeOwn(),
      register: () => this.write(register),
      compareAndSet: () => this.write(register, this.options.history.getVersion(register)),
      pair: () => this.writePair(),
      failingMulti: () => this.failMulti(register),
      sequential: () => this.createSequential(),
      deleteSequential: () => this.deleteSequential(),
      ephemeral: () => this.createEphemeral(),
      read: () => this.read(register, false, false),
      readLinearizable: () => this.read(register, true, false),
      watch: () => this.read(register, false, true),
      children: () => this.readChildren(),
      sync: () => this.issueRecorded('sync', '/', undefined, 'sync', { path: '/' }),
    };
    actions[random.weighted<Kind>(WEIGHTS) ?? 'own']();
  }

  private unique(): string {
    return `${this.sessionName}.${this.counter++}`;
  }

  private writeOwn(): void {
    this.ownWrites++;
    const expected = this.ownWrites;
    const path = workloadPaths.own(this.sessionName);
    const session = this.sessions;
    this.issueRecorded(
      'set',
      path,
      String(expected),
      'set',
      { path, data: bytes(String(expected)) },
      (answer) => {
        if (!answer.ok && session === this.sessions) this.ownDirty = true;
      },
      { ...(!this.ownDirty && { versionExpected: expected }) },
    );
  }

  private write(path: string, version = -1): void {
    const data = this.unique();
    this.issueRecorded('set', path, data, 'set', { path, data: bytes(data), version });
  }

  private writePair(): void {
    const data = this.unique();
    const [a, b] = workloadPaths.pair;
    this.issueRecorded('multi', a, data, 'multi', {
      operations: [
        { op: 'set', path: a, data: bytes(data) },
        { op: 'set', path: b, data: bytes(data) },
      ],
    });
  }

  private failMulti(register: string): void {
    const data = this.unique();
    this.issueRecorded('multi', register, data, 'multi', {
      operations: [
        { op: 'set', path: register, data: bytes(data) },
        { op: 'check', path: '/w/there-is-no-such-node', version: -1 },
      ],
    });
  }

  private createSequential(): void {
    const data = this.unique();
    this.issueRecorded(
      'create',
      workloadPaths.queue,
      data,
      'create',
      { path: `${workloadPaths.queue}/n-`, data: bytes(data), sequential: true },
      (answer) => {
        if (answer.ok) this.sequential.push((answer.value as { path: string }).path);
      },
    );
  }

  private deleteSequential(): void {
    const path = this.sequential.shift();
    if (path === undefined) return;
    this.issueRecorded('delete', path, undefined, 'delete', { path });
  }

  private createEphemeral(): void {
    const path = `${workloadPaths.ephemerals}/${this.unique()}`;
    this.issueRecorded('create', path, undefined, 'create', { path, ephemeral: true });
  }

  private read(path: string, linearizable: boolean, watch: boolean): void {
    this.issueRecorded(
      'get',
      path,
      undefined,
      'get',
      { path, linearizable, watch },
      () => undefined,
      {
        linearizable,
        watch,
      },
    );
  }

  private readChildren(): void {
    const path = workloadPaths.queue;
    this.issueRecorded('children', path, undefined, 'children', { path, limit: 3 });
  }

  private issueRecorded<Name extends ZnodeRequestName>(
    operation: ClientOperation,
    path: string,
    written: string | undefined,
    name: Name,
    request: ZnodeRequest<Name>,
    then: (answer: Result<unknown>) => void = () => undefined,
    more: Partial<Pick<HistoryEntry, 'linearizable' | 'watch' | 'versionExpected'>> = {},
  ): void {
    const { history, name: client } = this.options;
    const session = this.sessionName;
    const entry: HistoryEntry = {
      client,
      session,
      operation,
      path,
      ...(written !== undefined && { written }),
      linearizable: false,
      watch: false,
      ...more,
      invokedMs: this.ports.clock.monotonicMs(),
      versionBefore: history.getVersion(path),
      sessionVersionBefore: history.getSessionVersion(session, path),
      outcome: 'pending',
    };
    history.entries.push(entry);
    this.outstanding++;
    this.session.request(name, request, (answer) => {
      this.outstanding--;
      entry.repliedAt = history.nextPosition(client);
      if (answer.ok) this.recordReply(entry, answer.value as never);
      else {
        entry.outcome = answer.error.definite ? 'failed' : 'unknown';
        entry.error = answer.error.code;
      }
      then(answer as Result<unknown>);
    });
  }

  private recordReply(
    entry: HistoryEntry,
    value: {
      zxid: number;
      stat?: StatBody;
      data?: unknown;
      path?: string;
      results?: readonly { stat?: StatBody }[];
    },
  ): void {
    entry.outcome = 'ok';
    entry.zxid = value.zxid;
    const version = value.stat?.version ?? value.results?.[0]?.stat?.version;
    if (version !== undefined && entry.operation !== 'create' && entry.operation !== 'children') {
      entry.version = version;
      this.options.history.recordVersion(entry.session, entry.path, version);
    }
    if (entry.operation === 'create' && value.path !== undefined) entry.createdPath = value.path;
    if (entry.operation === 'get') entry.read = text(value.data) ?? '';
  }
}
