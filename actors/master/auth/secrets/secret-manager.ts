/**
 * Manages task secrets on the leader: replicates a set to the disks of all masters before a task
 * refers to it, and deletes it after its last use.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import type {
  SecretDelivery,
  SecretStorage,
  SecretsInUse,
} from '#actors/client/system/bundled-framework.ts';
import type { Ports, Timer, TrustedClock } from '#actors/ports/actor.ts';
import type { PayloadFile, Seal, TaskPayload } from '#actors/shared/auth/seal.ts';
import {
  countEntries,
  type Holder,
  OwnerCounts,
  SharedLimit,
} from '#actors/shared/auth/shared-limit.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { SecretReplica, SecretSet } from './replica.ts';

export interface SecretManagerDeps extends Pick<Ports, 'clock' | 'log' | 'random'> {
  readonly trustedClock: TrustedClock;
  readonly client: CoordClient;
  readonly seal: Seal;
  readonly copy: SecretReplica;
  readonly getHolder: (owner: string) => Holder;
}

type Variables = TaskPayload['variables'];
type Done = (result: string | MesozooError) => void;

interface Replication {
  readonly owner: string;
  readonly waiting: Done[];
  readonly ackedBy: Set<string>;
  /** The number of other masters; infinite until it is known. */
  others: number;
  isSaved: boolean;
  /** The timeout has expired, so the other masters are no longer awaited. */
  isTimedOut: boolean;
  readonly timer: Timer;
}

/**
 * How long to wait for a candidate master that does not acknowledge. It fetches the secrets when it
 * returns.
 */
const REPLICATION_TIMEOUT_MS = 2_000;
/**
 * How long a launch waits for secrets that this master lacks; the master that has them may be
 * starting.
 */
const MISSING_TIMEOUT_MS = 60_000;
/** Stands for the value of a named secret whose record is gone or unreadable. */
const NO_SET = '0'.repeat(32);
const COMPARE_AGAIN_MS = 1_000;
const SWEEP_MS = 3_600_000;
/** Short, so that a brief leadership sweeps too, and so does a host that is mostly suspended. */
const SWEEP_CHECK_MS = 60_000;

const refusal = {
  code: 'TOO_MANY_REQUESTS',
  remedy: 'retry when some tasks, schedules or services with secrets have ended',
} as const;

export class SecretManager implements SecretStorage {
  private readonly setLimit = new SharedLimit({
    what: 'different sets of secrets',
    limit: limits.secretSets,
    ...refusal,
  });
  private readonly byteLimit = new SharedLimit({
    what: 'bytes of secrets',
    limit: limits.secretSetsBytes,
    ...refusal,
  });
  private readonly deps: SecretManagerDeps;
  private readonly replications = new Map<string, Replication>();
  /** The sets that all masters have acknowledged during this leadership. */
  private readonly replicated = new Set<string>();
  /** For each missing set, the monotonic time since which a launch has been waiting for it. */
  private readonly missing = new Map<string, number>();
  private comparedAtMs = Number.NEGATIVE_INFINITY;
  private inUse: SecretsInUse | undefined;

  constructor(deps: SecretManagerDeps) {
    this.deps = deps;
    deps.copy.onStored = (id, masterId) => {
      this.replications.get(id)?.ackedBy.add(masterId);
      this.finishIfReplicated(id);
    };
  }

  watchUse(inUse: SecretsInUse): void {
    this.inUse = inUse;
    this.compare();
    this.scheduleSweep(0);
  }

  store(
    owner: string,
    variables: Variables,
    next: (id: string) => void,
    refuse: (error: MesozooError) => void,
  ): void {
    const { trustedClock, random, seal, copy } = this.deps;
    const done: Done = (result) => {
      try {
        if (result instanceof MesozooError) throw result;
        next(result);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        refuse(error);
      }
    };
    const sorted = Object.entries(variables).sort(([a], [b]) => (a < b ? -1 : 1));
    // The owner is part of the id; otherwise a user could test guesses against the ids of other
    // users' secrets.
    const id = seal.deriveName(JSON.stringify([owner, sorted]));
    const inFlight = this.replications.get(id);
    const known = copy.get(id);
    if (inFlight !== undefined) {
      inFlight.waiting.push(done);
      return;
    }
    const sealed = known?.sealed ?? seal.seal({ variables, files: [] }, random);
    this.requireRoom(owner, id, sealed.length);
    if (known !== undefined && this.replicated.has(id)) {
      this.touch(known);
      done(id);
    } else {
      if (known === undefined) this.evictIfFull(sealed.length);
      this.replicate({ id, sealed, usedAtMs: trustedClock.stampMs() }, owner, done);
    }
  }

  read(id: string): Variables | undefined {
    const set = this.deps.copy.get(id);
    return set && this.deps.seal.unseal(set.sealed)?.variables;
  }

  /**
   * Returns the `info` of a submitted task's attempt with the sealed values of its secrets, or
   * undefined while they are being fetched from other masters. After the timeout it returns `info`
   * without them, and the agent rejects the launch.
   */
  withValues(info: TaskInfo, attemptId: AttemptId): TaskInfo | undefined {
    const { clock, copy } = this.deps;
    // Until the tasks are recovered, we cannot tell which named secrets the attempt needs.
    if (this.inUse === undefined) return undefined;
    const ownId = info.command?.secrets_id;
    const named = this.inUse.listDeliveries(attemptId);
    if (ownId === undefined && named.length === 0) return info;
    const ids = named.map(({ id = NO_SET }) => id).concat(ownId ?? []);
    const lacking = ids.find((id) => copy.get(id) === undefined);
    if (lacking === undefined) {
      const secrets = named.length > 0 ? this.combine(ownId, named) : copy.get(ownId!)!.sealed;
      if (secrets !== undefined) return { ...info, command: { ...info.command!, secrets } };
    }
    const id = lacking ?? NO_SET;
    const nowMs = clock.monotonicMs();
    if (!this.missing.has(id)) this.missing.set(id, nowMs);
    this.compare();
    if (nowMs - this.missing.get(id)! < MISSING_TIMEOUT_MS) return undefined;
    return { ...info, command: { ...info.command!, secrets_id: id } };
  }

  listProblems(): Iterable<Problem> {
    const { getHolder } = this.deps;
    const { sets, bytes } = this.countNeeded();
    return [
      ...this.setLimit.listProblems('secret-sets', sets, getHolder),
      ...this.byteLimit.listProblems('secret-bytes', bytes, getHolder),
    ];
  }

  /** Detaches the waiting callers from the replica, which outlives the leadership. */
  end(): void {
    this.deps.copy.onStored = undefined;
    this.replications.clear();
  }

  /** Seals a task's own secrets and its named ones as one payload, unless a set cannot be opened. */
  private combine(ownId: string | undefined, named: readonly SecretDelivery[]): string | undefined {
    const own = ownId === undefined ? {} : this.read(ownId);
    if (own === undefined) return undefined;
    const variables = Object.entries(own);
    const files: PayloadFile[] = [];
    for (const { id, env, file } of named) {
      const [value] = Object.values(this.read(id!) ?? {});
      if (value === undefined) return undefined;
      if (env !== undefined) variables.push([env, value]);
      if (file !== undefined)
        files.push({
          path: file,
          dataBase64: Buffer.from(value).toString('base64'),
          executable: false,
        });
    }
    return this.deps.seal.seal(
      { variables: Object.fromEntries(variables), files },
      this.deps.random,
    );
  }

  private replicate(set: SecretSet, owner: string, done: Done): void {
    const { clock, client, copy, log } = this.deps;
    const { id } = set;
    const timer = clock.after(REPLICATION_TIMEOUT_MS, () => {
      log.warn('timed out replicating task secrets to all masters', {
        have: replications.ackedBy.size,
      });
      replications.isTimedOut = true;
      this.compare();
      this.finishIfReplicated(id);
    });
    const others = Number.POSITIVE_INFINITY;
    const replications: Replication = {
      owner,
      waiting: [done],
      ackedBy: new Set(),
      others,
      isSaved: false,
      isTimedOut: false,
      timer,
    };
    this.replications.set(id, replications);
    client.request('children', { path: treePaths.masters }, (answer) => {
      // The number of masters stays unknown, so the timer ends the wait.
      if (!answer.ok) return;
      const { children } = answer.value;
      replications.others =
        children.filter((name) => name.startsWith(treePaths.masterPrefix)).length - 1;
      this.finishIfReplicated(id);
    });
    copy.put(set, (failure) => {
      replications.isSaved = true;
      if (failure === undefined) this.finishIfReplicated(id);
      else
        this.finish(
          id,
          new MesozooError(failure.code, `the master cannot store secrets: ${failure.message}`),
        );
    });
  }

  private finishIfReplicated(id: string): void {
    const replications = this.replications.get(id);
    // Acknowledgements also arrive after the timeout, and for sets that `touch` or a comparison has
    // sent. No replication is under way for those.
    if (replications === undefined || !replications.isSaved) return;
    const isEverywhere = replications.ackedBy.size >= replications.others;
    if (isEverywhere) this.replicated.add(id);
    if (isEverywhere || replications.isTimedOut) this.finish(id, id);
  }

  private finish(id: string, result: string | MesozooError): void {
    const replications = this.replications.get(id);
    this.replications.delete(id);
    replications?.timer.cancel();
    for (const done of replications?.waiting ?? []) done(result);
  }

  private compare(): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs - this.comparedAtMs < COMPARE_AGAIN_MS) return;
    this.comparedAtMs = nowMs;
    this.deps.copy.compare();
  }

  /**
   * Records that the set is still in use. Each update is a write on every master, so it is made at
   * most once in `SWEEP_MS`, and the sweep allows for that lag.
   */
  private touch(set: SecretSet): void {
    const usedAtMs = this.deps.trustedClock.stampMs();
    if (usedAtMs - set.usedAtMs >= SWEEP_MS)
      this.deps.copy.put({ ...set, usedAtMs }, () => undefined);
  }

  /**
   * Only the sets that something needs count against a share. Those of ended tasks are kept for a
   * retry while there is space. Throws TOO_MANY_REQUESTS.
   */
  private requireRoom(owner: string, id: string, addedBytes: number): void {
    const { size } = this.deps.copy;
    // No share is used up while the store is half empty, which spares the counting.
    const isHalfEmpty =
      size.sets + 1 <= this.setLimit.share && size.bytes + addedBytes <= this.byteLimit.share;
    if (isHalfEmpty || this.inUse!.hasLiveTask(id)) return;
    const { owners, sets, bytes } = this.countNeeded();
    if (owners.has(id)) return;
    const holder = this.deps.getHolder(owner);
    this.setLimit.require(sets, holder);
    this.byteLimit.require(bytes, holder, addedBytes);
  }

  /** A stored set does not name its owner, so the owner is that of whatever needs the set. */
  private countNeeded() {
    const owners = this.inUse?.findOwners() ?? new Map<string, string>();
    for (const [id, { owner }] of this.replications) owners.set(id, owner);
    const bytes = new OwnerCounts();
    for (const [id, owner] of owners) bytes.add(owner, this.deps.copy.get(id)?.sealed.length ?? 0);
    return { owners, sets: countEntries(owners, (owner) => owner), bytes };
  }

  /** While the store is full, evicts the older half of the sets that only ended tasks refer to. */
  private evictIfFull(bytes: number): void {
    const { copy } = this.deps;
    const isFull = () =>
      copy.size.sets >= limits.secretSets || copy.size.bytes + bytes > limits.secretSetsBytes;
    if (!isFull()) return;
    const unused = this.unused(this.inUse!.findOwners());
    while (isFull() && unused.length > 0) this.drop(unused.splice(0, Math.ceil(unused.length / 2)));
  }

  /**
   * Only a recovered leader deletes sets, so a long cluster outage cannot expire the secrets of a
   * schedule.
   */
  private scheduleSweep(dueAtUptimeMs: number): void {
    const { clock, copy } = this.deps;
    clock.after(SWEEP_CHECK_MS, () => {
      if (clock.uptimeMs() < dueAtUptimeMs) return this.scheduleSweep(dueAtUptimeMs);
      this.scheduleSweep(clock.uptimeMs() + SWEEP_MS);
      for (const [id, sinceMs] of this.missing)
        if (clock.monotonicMs() - sinceMs > SWEEP_MS) this.missing.delete(id);
      if (copy.size.sets === 0) return;
      const used = this.inUse!.listIds();
      for (const set of copy.all()) if (used.has(set.id)) this.touch(set);
      const oldestMs = this.deps.trustedClock.nowMs() - this.inUse!.keptMs - 2 * SWEEP_MS;
      this.drop(this.unused(used).filter(({ usedAtMs }) => usedAtMs < oldestMs));
      this.compare();
    });
  }

  /** Oldest first. */
  private unused(used: { has(id: string): boolean }): SecretSet[] {
    return this.deps.copy
      .all()
      .filter(({ id }) => !used.has(id) && !this.replications.has(id))
      .sort((a, b) => a.usedAtMs - b.usedAtMs);
  }

  private drop(sets: readonly SecretSet[]): void {
    for (const { id } of sets) this.replicated.delete(id);
    if (sets.length > 0) this.deps.copy.drop(sets.map(({ id }) => id));
  }
}
