/** A client of ZooKeeper's protocol: sets, conditional sets and linearizable reads (`sync` and `getData` together). */
import type { SeededRandom } from '#simulation/core/random.ts';
import { pause } from '../../cluster/harness.ts';
import type { Address } from '../../zookeeper/wire/connection.ts';
import { createFlags, errorNames, type Stat } from '../../zookeeper/wire/records.ts';
import {
  create,
  exists,
  getData,
  type Request,
  setData,
  sync,
} from '../../zookeeper/wire/requests.ts';
import type { Write } from '../checker/history.ts';
import type { Round, RunRecord } from '../checker/run-record.ts';
import { EPHEMERAL_PARENT, type Intent, Intents, SEQUENTIAL_PARENT } from './intents.ts';
import { ConnectionLost, type Reply, TcpSession } from './tcp-session.ts';

const PIPELINED_MAX = 4;
const PAUSE_MAX_MS = 15;
const ABANDON_CHANCE = 0.004;
const BAD_VERSION = -103;
const NODE_EXISTS = -110;

export class TcpClient {
  private readonly name: string;
  private readonly random: SeededRandom;
  private readonly record: RunRecord;
  private readonly intents: Intents;
  private readonly session: TcpSession;

  constructor(
    name: string,
    addresses: readonly Address[],
    random: SeededRandom,
    record: RunRecord,
  ) {
    this.name = name;
    this.random = random;
    this.record = record;
    this.intents = new Intents(name, random.fork('intents'));
    this.session = new TcpSession(name, addresses, random.fork('session'), record);
  }

  /** Runs until `round` returns undefined. */
  async run(round: () => Round | undefined): Promise<void> {
    for (;;) {
      const current = round();
      if (current === undefined) break;
      if (!(await this.session.connect())) continue;
      try {
        await current.during(() => this.batch(current));
        if (this.random.chance(ABANDON_CHANCE)) await this.abandon();
      } catch (error) {
        if (!(error instanceof ConnectionLost)) throw error;
        this.record.count('TCP connections lost');
      }
      await pause(this.random.between(0, PAUSE_MAX_MS));
    }
    this.session.drop();
  }

  private async batch(round: Round): Promise<void> {
    const works = this.intents
      .draw(round, PIPELINED_MAX)
      .map((intent) => this.createWork(intent, round, performance.now()));
    const requests = works.flatMap((work) => work.requests.map((request) => ({ request, work })));
    try {
      await this.session.send(
        requests.map(({ request }) => request),
        (reply, position) => {
          const { request, work } = requests[position]!;
          if (request === work.requests.at(-1)) work.onReply(reply);
        },
      );
    } finally {
      for (const work of works) work.ended();
    }
  }

  private createWork(intent: Intent, round: Round, invokedMs: number): Work {
    switch (intent.kind) {
      case 'read':
        return this.read(intent, round, invokedMs);
      case 'set':
        return this.set(intent, round, invokedMs);
      case 'sequential':
        return {
          requests: [create(`${SEQUENTIAL_PARENT}/n-`, { flags: createFlags.sequential })],
          onReply: (reply) => {
            if (this.expectSuccess(reply))
              this.session.checker.sequentialCreated((reply.body as { path: string }).path);
          },
          ended: () => undefined,
        };
    }
  }

  private read(
    { path, watch }: Intent & { kind: 'read' },
    { operations }: Round,
    invokedMs: number,
  ): Work {
    return {
      requests: [sync(path), getData(path, watch)],
      onReply: (reply) => {
        if (!this.expectSuccess(reply)) return;
        const { data, stat } = reply.body as { data: string; stat: Stat };
        this.observeVersion(path, stat.version, watch);
        const returnedMs = performance.now();
        const { version } = stat;
        operations.push({
          kind: 'read',
          client: this.name,
          path,
          invokedMs,
          returnedMs,
          data,
          version,
        });
      },
      ended: () => undefined,
    };
  }

  private set(
    { path, data, expected }: Intent & { kind: 'set' },
    { operations }: Round,
    invokedMs: number,
  ): Work {
    let outcome: Write['outcome'] = { kind: 'unknown' };
    let returnedMs: number | undefined;
    return {
      requests: [setData(path, data, expected)],
      onReply: (reply) => {
        returnedMs = performance.now();
        if (expected !== -1 && reply.error === BAD_VERSION) outcome = { kind: 'badVersion' };
        else if (this.expectSuccess(reply)) {
          const { version } = (reply.body as { stat: Stat }).stat;
          outcome = { kind: 'ok', version };
          this.observeVersion(path, version);
        }
      },
      ended: () =>
        operations.push({
          kind: 'set',
          client: this.name,
          path,
          invokedMs,
          returnedMs: returnedMs ?? performance.now(),
          data,
          expected,
          outcome,
        }),
    };
  }

  private observeVersion(path: string, version: number, watch = false): void {
    this.session.checker.observeVersion(path, version, watch);
    this.intents.seen(path, version);
  }

  /** No znode is ever deleted and all ACLs are open, so any error is a violation. */
  private expectSuccess({ request, error }: Reply): boolean {
    if (error === 0) return true;
    const name = errorNames[error] ?? error;
    this.record.violation(`${this.name}: ${request?.name} was answered with ${name}`);
    return false;
  }

  /**
   * Creates an ephemeral znode and abandons the session. The znode must disappear when the session
   * expires.
   */
  private async abandon(): Promise<void> {
    const path = `${EPHEMERAL_PARENT}/${this.session.id?.toString(16)}`;
    await this.session.send(
      [create(path, { flags: createFlags.ephemeral }), sync(path), exists(path)],
      (reply) => {
        // NODE_EXISTS means that an earlier create succeeded and its reply was lost.
        if (reply.error !== NODE_EXISTS) this.expectSuccess(reply);
      },
    );
    const { timeoutMs } = this.session;
    this.session.abandon();
    this.record.abandoned.push({ path, leftMs: performance.now(), timeoutMs });
  }
}

interface Work {
  readonly requests: readonly Request[];
  /** Called with the reply to the last of the requests. */
  onReply(reply: Reply): void;
  /** Called at the end of the batch, with or without a reply. */
  ended(): void;
}
