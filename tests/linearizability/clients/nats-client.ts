/** A client with a session over NATS: sets, conditional sets and linearizable reads. */

import type { Result } from '#actors/client/contract.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { ZnodeReplies, ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { type ConnectedTransport, connectTransport } from '#runtime/nats/nats.ts';
import type { SeededRandom } from '#simulation/core/random.ts';
import { pause } from '../../cluster/harness.ts';
import type { Write } from '../checker/history.ts';
import type { Round, RunRecord } from '../checker/run-record.ts';
import { type Intent, Intents, SEQUENTIAL_PARENT } from './intents.ts';
import { SessionChecker } from './session-checker.ts';
import { SESSION_TIMEOUT_MS } from './tcp-session.ts';

const TOGETHER_MAX = 3;
const PAUSE_MAX_MS = 15;

export class NatsClient {
  private readonly name: string;
  private readonly random: SeededRandom;
  private readonly record: RunRecord;
  private readonly intents: Intents;
  private readonly connection: ConnectedTransport;
  private readonly session: SessionClient;
  private checker: SessionChecker;

  private constructor(
    name: string,
    connection: ConnectedTransport,
    random: SeededRandom,
    record: RunRecord,
  ) {
    this.name = name;
    this.random = random;
    this.record = record;
    this.intents = new Intents(name, random.fork('intents'));
    this.checker = new SessionChecker(name, record);
    this.connection = connection;
    this.session = new SessionClient(
      {
        transport: connection.transport,
        clock: systemClock,
        random: systemRandom,
        log: silent,
      },
      { cluster: 'mz', timeoutMs: SESSION_TIMEOUT_MS, reopen: true },
    );
    this.session.onState((state) => {
      record.count(`NATS sessions ${state}`);
      if (state === 'expired') this.checker = new SessionChecker(name, record);
    });
    this.session.onEvent(({ type, path }) => {
      if (type === 'dataChanged') this.checker.event(path);
    });
    this.session.open();
  }

  static async open(
    name: string,
    natsUrl: string,
    random: SeededRandom,
    record: RunRecord,
  ): Promise<NatsClient> {
    const connection = await connectTransport({ url: natsUrl, role: 'client', name, log: silent });
    return new NatsClient(name, connection, random, record);
  }

  /** Runs until `round` returns undefined. */
  async run(round: () => Round | undefined): Promise<void> {
    for (;;) {
      const current = round();
      if (current === undefined) break;
      await current.during(async () => {
        const intents = this.intents.draw(current, TOGETHER_MAX);
        await Promise.all(intents.map((intent) => this.execute(intent, current)));
      });
      await pause(this.random.between(0, PAUSE_MAX_MS));
    }
    await new Promise<void>((resolve) => this.session.close(resolve));
    await this.connection.close();
  }

  private async execute(intent: Intent, round: Round): Promise<void> {
    switch (intent.kind) {
      case 'read':
        return this.read(intent, round);
      case 'set':
        return this.set(intent, round);
      case 'sequential':
        return this.send(
          'create',
          { path: `${SEQUENTIAL_PARENT}/n-`, sequential: true },
          (answer, checker) => {
            if (answer.ok) checker.sequentialCreated(answer.value.path);
            else if (answer.error.definite) this.refused('create', answer);
          },
        );
    }
  }

  private read({ path, watch }: Intent & { kind: 'read' }, { operations }: Round): Promise<void> {
    const invokedMs = performance.now();
    return this.send('get', { path, watch, linearizable: true }, (answer, checker) => {
      // A failed read does not enter the history.
      if (!answer.ok) return this.record.count(`NATS reads ${answer.error.code}`);
      const { data, stat } = answer.value;
      checker.observeVersion(path, stat.version, watch);
      this.intents.seen(path, stat.version);
      operations.push({
        kind: 'read',
        client: this.name,
        path,
        invokedMs,
        returnedMs: performance.now(),
        data: Buffer.from(data ?? '').toString(),
        version: stat.version,
      });
    });
  }

  private set(
    { path, data, expected }: Intent & { kind: 'set' },
    { operations }: Round,
  ): Promise<void> {
    const invokedMs = performance.now();
    return this.send('set', { path, data, version: expected }, (answer, checker) => {
      const outcome = this.toOutcome(answer, expected);
      if (outcome === undefined) return;
      if (outcome.kind === 'ok') {
        checker.observeVersion(path, outcome.version);
        this.intents.seen(path, outcome.version);
      }
      operations.push({
        kind: 'set',
        client: this.name,
        path,
        invokedMs,
        returnedMs: performance.now(),
        data,
        expected,
        outcome,
      });
    });
  }

  /** Returns undefined if the write definitely did not take effect. */
  private toOutcome(
    answer: Result<ZnodeReplies['set']>,
    expected: number,
  ): Write['outcome'] | undefined {
    if (answer.ok) return { kind: 'ok', version: answer.value.stat.version };
    if (!answer.error.definite) return { kind: 'unknown' };
    if (expected !== -1 && answer.error.code === 'BAD_VERSION') return { kind: 'badVersion' };
    this.refused('set', answer);
    return undefined;
  }

  /** The only expected definite error is a session that expired before the request was sent. */
  private refused(operation: string, { error }: Extract<Result<unknown>, { ok: false }>): void {
    if (error.code === 'SESSION_EXPIRED') this.record.count('NATS writes not sent');
    else this.record.violation(`${this.name}: ${operation} was answered with ${error.code}`);
  }

  private send<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
    onReply: (answer: Result<ZnodeReplies[Name]>, checker: SessionChecker) => void,
  ): Promise<void> {
    const { checker } = this;
    const minZxid = checker.zxid;
    return new Promise((resolve) => {
      this.session.request(name, request, (answer) => {
        // Use the checker of the session that sent the request, which may have expired since.
        if (answer.ok) checker.reply(name, answer.value.zxid, minZxid);
        onReply(answer, checker);
        resolve();
      });
    });
  }
}

const silent = createLogger({ level: 'silent', fields: {} });
