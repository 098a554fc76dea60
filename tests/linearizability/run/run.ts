/**
 * Runs TCP and NATS clients against a real quorum under faults, and checks each round's history for
 * linearizability.
 */
import { SeededRandom } from '#simulation/core/random.ts';
import { pause, type TestCluster } from '../../cluster/harness.ts';
import { create, exists, sync } from '../../zookeeper/wire/requests.ts';
import { check } from '../checker/check.ts';
import { INITIAL, Round, RunRecord } from '../checker/run-record.ts';
import { EPHEMERAL_PARENT, SEQUENTIAL_PARENT } from '../clients/intents.ts';
import { NatsClient } from '../clients/nats-client.ts';
import { SessionlessClient } from '../clients/sessionless-client.ts';
import { TcpClient } from '../clients/tcp-client.ts';
import { ConnectionLost, type Reply, TcpSession } from '../clients/tcp-session.ts';
import { Faults } from './faults.ts';

export interface RunOptions {
  readonly cluster: TestCluster;
  readonly seed: string;
  /** Duration of the fault phase. */
  readonly seconds: number;
  /** Ends the run after the first round with a violation. */
  readonly untilViolation?: boolean;
  /** Called after each round has been checked. */
  onChecked?(round: Round, record: RunRecord): void;
}

const TCP_CLIENTS = 4;
const NATS_CLIENTS = 3;
const SESSIONLESS_CLIENTS = 2;
const PATHS = 3;
const ROUND_MS = 5_000;
/** Clients keep running this long after the last fault, to expose its aftereffects. */
const COOLDOWN_MS = 2_000;
/**
 * Added to the timeout of an abandoned session, because a new leader restarts every session's
 * timeout.
 */
const EXPIRY_SLACK_MS = 20_000;
const NO_NODE = -101;
const NODE_EXISTS = -110;

/** The cluster must have been started with relays. */
export async function runHistories(options: RunOptions): Promise<RunRecord> {
  const { cluster, seed } = options;
  const random = new SeededRandom(`histories ${seed}`);
  const record = new RunRecord();
  const fixture = new ZnodeFixture(cluster, random.fork('keeper'), record);
  for (const path of ['/histories', SEQUENTIAL_PARENT, EPHEMERAL_PARENT])
    await fixture.create(path);

  const untilMs = performance.now() + options.seconds * 1000;
  let current: Round | undefined = await fixture.round(1);
  const tcp = Array.from({ length: TCP_CLIENTS }, (_, index) => {
    const name = `tcp-${index + 1}`;
    return new TcpClient(name, cluster.zookeeperAddresses, random.fork(name), record);
  });
  const nats = await Promise.all(
    Array.from({ length: NATS_CLIENTS }, (_, index) => {
      const name = `nats-${index + 1}`;
      return NatsClient.open(name, cluster.natsUrl, random.fork(name), record);
    }),
  );
  const bare = await Promise.all(
    Array.from({ length: SESSIONLESS_CLIENTS }, async (_, index) => {
      const name = `bare-${index + 1}`;
      return new SessionlessClient(name, await cluster.client(), random.fork(name), record);
    }),
  );
  const clients = [...tcp, ...nats, ...bare].map((client) => client.run(() => current));
  let isOver = false;
  const faults = new Faults(cluster, random.fork('faults'), record)
    .run(
      () =>
        performance.now() >= untilMs ||
        (options.untilViolation === true && record.violations.length > 0),
    )
    .then(() => pause(COOLDOWN_MS))
    .then(() => {
      isOver = true;
    });

  const checks: Promise<void>[] = [];
  const checkWhenOver = async (round: Round) => {
    await round.end();
    checkRound(round, record);
    options.onChecked?.(round, record);
  };
  const rounds = async () => {
    for (let past = current; past !== undefined; past = current) {
      await Promise.race([pause(ROUND_MS), faults]);
      current = isOver ? undefined : await fixture.round(past.number + 1);
      checks.push(checkWhenOver(past));
    }
  };
  await Promise.all([rounds(), faults, ...clients]);
  await Promise.all(checks);
  await cluster.waitUntilHealthy();
  await fixture.awaitExpiry();
  fixture.leave();
  await compareTrees(cluster, record);
  return record;
}

/** Waits until all members have applied the same slot, and compares their tree digests. */
async function compareTrees(cluster: TestCluster, record: RunRecord): Promise<void> {
  const members = cluster.zookeeperAddresses.length;
  for (;;) {
    const states = await cluster.coordStates();
    if (states.length < members || new Set(states.map(({ slot }) => slot)).size > 1) continue;
    if (states.some(({ digest }) => digest === null)) continue;
    record.count('members with the same slot', members);
    if (new Set(states.map(({ digest }) => digest)).size > 1)
      record.violation(`members hold different trees: ${JSON.stringify(states)}`);
    return;
  }
}

function checkRound(round: Round, record: RunRecord): void {
  const { operations } = round;
  record.count('rounds');
  record.count('operations', operations.length);
  for (const operation of operations)
    record.count(operation.kind === 'read' ? 'reads' : `sets: ${operation.outcome.kind}`);
  const verdict = check(operations, INITIAL);
  if (verdict.kind === 'violation') record.violation(verdict.explanation);
  if (verdict.kind === 'undecided')
    record.violation(`${verdict.path}: too many steps to decide whether it is linearizable`);
}

/** Creates the znodes that the clients use, and checks that abandoned ephemerals expire. */
class ZnodeFixture {
  private readonly session: TcpSession;
  private readonly record: RunRecord;

  constructor(cluster: TestCluster, random: SeededRandom, record: RunRecord) {
    this.session = new TcpSession('keeper', cluster.zookeeperAddresses, random, record);
    this.record = record;
  }

  async round(number: number): Promise<Round> {
    const paths = Array.from({ length: PATHS }, (_, index) => `/histories/${number}-${index + 1}`);
    for (const path of paths) await this.create(path);
    return new Round(number, paths);
  }

  async create(path: string): Promise<void> {
    const { error } = await this.retry(async (answered) => {
      await this.session.send([create(path, { data: INITIAL.data })], answered);
    });
    if (error !== 0 && error !== NODE_EXISTS)
      throw new Error(`cannot create ${path}: error ${error}`);
  }

  async awaitExpiry(): Promise<void> {
    for (const { path, leftMs, timeoutMs } of this.record.abandoned) {
      const lastMs = Math.max(leftMs + timeoutMs, performance.now()) + EXPIRY_SLACK_MS;
      while (!(await this.isGone(path))) {
        if (performance.now() > lastMs) {
          this.record.violation(`${path} still exists after its session's timeout`);
          break;
        }
        await pause(100);
      }
    }
    this.record.count('ephemerals of abandoned sessions', this.record.abandoned.length);
  }

  leave(): void {
    this.session.drop();
  }

  private async isGone(path: string): Promise<boolean> {
    const { error } = await this.retry(async (answered) => {
      await this.session.send([sync(path), exists(path)], answered);
    });
    return error === NO_NODE;
  }

  /** Retries until all replies have arrived, and returns the last one. */
  private async retry(ask: (answered: (reply: Reply) => void) => Promise<void>): Promise<Reply> {
    for (;;) {
      if (!(await this.session.connect())) continue;
      let last: Reply | undefined;
      try {
        await ask((reply) => {
          last = reply;
        });
      } catch (error) {
        if (!(error instanceof ConnectionLost)) throw error;
        continue;
      }
      if (last !== undefined) return last;
    }
  }
}
