/** The secrets of tasks under one leadership: on the disks of all masters before a task names them, and gone after the last. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { TaskInfo } from '../../../../protocol/tasks/spec/task-info.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { CoordClient } from '../../../client/contract.ts';
import type { Clock, Logger, Random, Timer } from '../../../ports/actor.ts';
import type { Seal } from '../../../shared/auth/seal.ts';
import type { SecretKeeping, SecretsInUse } from '../../../shared/scheduler/bundled.ts';
import type { SecretSet, SecretsCopy } from './copy.ts';

export interface KeeperDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly client: CoordClient;
  readonly seal: Seal;
  readonly copy: SecretsCopy;
}

type Done = (result: string | MesozooError) => void;

interface Spreading {
  readonly waiting: Done[];
  readonly keptBy: Set<string>;
  /** How many other masters there are; unknown at first. */
  others: number;
  isSaved: boolean;
  /** The others are not waited for any more. */
  isLate: boolean;
  readonly timer: Timer;
}

/** For a master that stands for election and does not answer. It gets the secrets when it is back. */
const PATIENCE_MS = 2_000;
/** For secrets that this master lacks: the one that has them may be starting. */
const MISSING_MS = 60_000;
const COMPARE_AGAIN_MS = 1_000;
const SWEEP_MS = 3_600_000;
/** A leadership that never lasts an hour is to sweep too. */
const FIRST_SWEEP_MS = 60_000;

export class SecretKeeper implements SecretKeeping {
  private readonly deps: KeeperDeps;
  private readonly spreading = new Map<string, Spreading>();
  /** Those that all masters have had under this leadership. */
  private readonly spread = new Set<string>();
  /** Monotonic: since when a launch has waited for each. */
  private readonly missing = new Map<string, number>();
  private comparedAtMs = Number.NEGATIVE_INFINITY;
  private inUse: SecretsInUse | undefined;
  private sweeping: Timer | undefined;

  constructor(deps: KeeperDeps) {
    this.deps = deps;
    deps.copy.onKept = (id, masterId) => {
      this.spreading.get(id)?.keptBy.add(masterId);
      this.settle(id);
    };
  }

  watchUse(inUse: SecretsInUse): void {
    this.inUse = inUse;
    this.compare();
    this.sweepAfter(FIRST_SWEEP_MS);
  }

  keep(owner: string, variables: Readonly<Record<string, string>>, done: Done): void {
    const { clock, random, seal, copy } = this.deps;
    const sorted = Object.entries(variables).sort(([a], [b]) => (a < b ? -1 : 1));
    // With the owner, or anybody could try guesses against the ids of others.
    const id = seal.nameOf(JSON.stringify([owner, sorted]));
    const underWay = this.spreading.get(id);
    const known = copy.get(id);
    if (underWay !== undefined) underWay.waiting.push(done);
    else if (known !== undefined && this.spread.has(id)) {
      this.touch(known);
      done(id);
    } else {
      const sealed = known?.sealed ?? seal.close({ variables, files: [] }, random);
      if (known === undefined) this.makeRoom(sealed.length);
      this.spreadNow({ id, sealed, usedAtMs: clock.wallMs() }, done);
    }
  }

  /**
   * `info` with the sealed values of the secrets that it names; undefined while they are looked for at other masters.
   * After that it goes without them, and its agent refuses it.
   */
  withValues(info: TaskInfo): TaskInfo | undefined {
    const { clock, copy } = this.deps;
    const id = info.command?.secrets_id;
    if (id === undefined) return info;
    const set = copy.get(id);
    if (set !== undefined) return { ...info, command: { ...info.command!, secrets: set.sealed } };
    const nowMs = clock.monotonicMs();
    if (!this.missing.has(id)) this.missing.set(id, nowMs);
    this.compare();
    return nowMs - this.missing.get(id)! < MISSING_MS ? undefined : info;
  }

  end(): void {
    this.deps.copy.onKept = undefined;
    this.sweeping?.cancel();
    for (const { timer } of this.spreading.values()) timer.cancel();
    this.spreading.clear();
  }

  private spreadNow(set: SecretSet, done: Done): void {
    const { clock, client, copy, log } = this.deps;
    const { id } = set;
    const timer = clock.after(PATIENCE_MS, () => {
      log.warn('not every master has the secrets of a task yet', { have: spreading.keptBy.size });
      spreading.isLate = true;
      this.compare();
      this.settle(id);
    });
    const others = Number.POSITIVE_INFINITY;
    const spreading: Spreading = {
      waiting: [done],
      keptBy: new Set(),
      others,
      isSaved: false,
      isLate: false,
      timer,
    };
    this.spreading.set(id, spreading);
    client.request('children', { path: treePaths.masters }, (answer) => {
      if (!answer.ok) return;
      const { children } = answer.value;
      spreading.others =
        children.filter((name) => name.startsWith(treePaths.masterPrefix)).length - 1;
      this.settle(id);
    });
    copy.put(set, (failure) => {
      spreading.isSaved = true;
      if (failure === undefined) this.settle(id);
      else
        this.finish(
          id,
          new MesozooError(failure.code, `the master cannot keep secrets: ${failure.message}`),
        );
    });
  }

  private settle(id: string): void {
    const spreading = this.spreading.get(id);
    if (spreading === undefined || !spreading.isSaved) return;
    const isEverywhere = spreading.keptBy.size >= spreading.others;
    if (isEverywhere) this.spread.add(id);
    if (isEverywhere || spreading.isLate) this.finish(id, id);
  }

  private finish(id: string, result: string | MesozooError): void {
    const spreading = this.spreading.get(id);
    this.spreading.delete(id);
    spreading?.timer.cancel();
    for (const done of spreading?.waiting ?? []) done(result);
  }

  private compare(): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs - this.comparedAtMs < COMPARE_AGAIN_MS) return;
    this.comparedAtMs = nowMs;
    this.deps.copy.compare();
  }

  private touch(set: SecretSet): void {
    const usedAtMs = this.deps.clock.wallMs();
    if (usedAtMs - set.usedAtMs >= SWEEP_MS)
      this.deps.copy.put({ ...set, usedAtMs }, () => undefined);
  }

  /** What only the history names goes, the older half of it at once. Throws TOO_MANY_REQUESTS. */
  private makeRoom(bytes: number): void {
    const { copy } = this.deps;
    const isFull = () =>
      copy.size.sets >= limits.secretSets || copy.size.bytes + bytes > limits.secretSetsBytes;
    if (!isFull()) return;
    const unused = this.unused(this.inUse!.ids({ endedToo: false }));
    this.drop(unused.slice(0, Math.ceil(unused.length / 2)));
    if (isFull())
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `tasks and schedules have ${copy.size.sets} different sets of secrets: send again when some have ended`,
      );
  }

  /** Only a leader removes, which has read the tree: no time that the cluster was down takes the secrets of a schedule. */
  private sweepAfter(delayMs: number): void {
    const { clock, copy } = this.deps;
    this.sweeping = clock.after(delayMs, () => {
      this.sweepAfter(SWEEP_MS);
      for (const [id, sinceMs] of this.missing)
        if (clock.monotonicMs() - sinceMs > SWEEP_MS) this.missing.delete(id);
      if (copy.size.sets === 0) return;
      const used = this.inUse!.ids({ endedToo: true });
      for (const set of copy.all()) if (used.has(set.id)) this.touch(set);
      const oldestMs = clock.wallMs() - this.inUse!.keptMs - 2 * SWEEP_MS;
      this.drop(this.unused(used).filter(({ usedAtMs }) => usedAtMs < oldestMs));
      this.compare();
    });
  }

  /** The oldest first. */
  private unused(used: ReadonlySet<string>): SecretSet[] {
    return this.deps.copy
      .all()
      .filter(({ id }) => !used.has(id) && !this.spreading.has(id))
      .sort((a, b) => a.usedAtMs - b.usedAtMs);
  }

  private drop(sets: readonly SecretSet[]): void {
    for (const { id } of sets) this.spread.delete(id);
    if (sets.length > 0) this.deps.copy.drop(sets.map(({ id }) => id));
  }
}
