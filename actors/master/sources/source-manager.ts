/** Serves the uploads of users and the reads of agents on the leader (docs/design/sources.md). */
import { timingSafeEqual } from 'node:crypto';
import type { CoordClient } from '#actors/client/contract.ts';
import type { Ports, TrustedClock } from '#actors/ports/actor.ts';
import type {
  SourceName,
  SourceOperation,
  SourceRequest,
  SourceResult,
} from '#actors/ports/source-store.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { type Holder, OwnerCounts, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Compression } from '#protocol/sources/source-api.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { CommittedSources } from './catalog.ts';
import { parseSourceKey, toSourceKey } from './names.ts';
import type { SourceReplica } from './replica.ts';
import { SourceReplications } from './replications.ts';
import { SourceShares } from './shares.ts';

export interface SourceManagerDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly trustedClock: TrustedClock;
  readonly client: CoordClient;
  readonly seal: Seal;
  readonly replica: SourceReplica;
  readonly getHolder: (owner: string) => Holder;
  readonly afterCommit: (effect: () => void) => void;
}

/** One of the two is called once, later, unless the leadership ends first. */
export interface Outcome<Value> {
  readonly respond: (value: Value) => void;
  readonly refuse: (error: MesozooError) => void;
}

/** Each operation holds up to a batch in memory. */
const operationLimit = new SharedLimit({
  what: 'requests for sources in progress',
  limit: 128,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again',
});
/** As for secrets: a master that has the source may be starting. */
const MISSING_TIMEOUT_MS = 60_000;
const MISSING_TRACKED_MAX = 1000;

export class SourceManager {
  readonly catalog: CommittedSources;
  private readonly deps: SourceManagerDeps;
  private readonly shares: SourceShares;
  private readonly replications: SourceReplications;
  private readonly operations = new OwnerCounts();
  /** For each source that no master offers, the monotonic time since which an agent waits for it. */
  private readonly missingSinceMs = new BoundedMap<string, number>(MISSING_TRACKED_MAX);
  private isEnded = false;

  constructor(deps: SourceManagerDeps) {
    this.deps = deps;
    this.catalog = new CommittedSources(deps);
    this.shares = new SourceShares({ ...deps, catalog: this.catalog });
    this.replications = new SourceReplications(deps);
    deps.replica.onChecked = (message) => this.replications.onChecked(message);
  }

  /** Detaches the waiting callers from the replica, which outlives the leadership. */
  end(): void {
    this.isEnded = true;
    this.deps.replica.onChecked = undefined;
  }

  findMissing(owner: string, hashes: Uint8Array, outcome: Outcome<Uint8Array>): void {
    this.run('findMissing', { owner, hashes }, outcome);
  }

  /** Responds with the missing objects that the batch refers to. */
  put(
    request: { owner: string; batch: Uint8Array; compression: Compression },
    { respond, refuse }: Outcome<Uint8Array>,
  ): void {
    const onStored = ({ missing, pack }: SourceResult<'put'>) => {
      respond(missing);
      if (pack !== undefined) this.deps.replica.push(pack);
    };
    this.shares.makeRoom(request.owner, request.batch.length, (refusal) =>
      refusal ? refuse(refusal) : this.run('put', request, { respond: onStored, refuse }),
    );
  }

  /** Stores the files without a commit, and responds with the id. */
  create(request: SourceRequest<'create'>, outcome: Outcome<string>): void {
    this.shares.makeRoom(request.owner, 1, (refusal) =>
      refusal ? outcome.refuse(refusal) : this.run('create', request, outcome),
    );
  }

  commit(source: SourceName, { respond, refuse }: Outcome<SourceResult<'verify'>>): void {
    const { catalog, shares } = this;
    const register = (result: SourceResult<'verify'>) => {
      if ('missing' in result) return respond(result);
      try {
        if (!catalog.has(source)) shares.requireRoomForSource(source.owner);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        return refuse(error);
      }
      catalog.add(source);
      // The dispatcher sends the reply when the znode is committed.
      respond(result);
    };
    const onVerified = (result: SourceResult<'verify'>) => {
      if ('missing' in result) return respond(result);
      this.missingSinceMs.delete(toSourceKey(source));
      this.deps.replica.reconciler.lacking.delete(toSourceKey(source));
      this.replications.replicate(source, (isEverywhere) => {
        if (isEverywhere) register(result);
        // A standby's fetch may have failed because it has found our own copy damaged.
        else this.run('verify', source, { respond: register, refuse });
      });
    };
    // A sweep that is under way keeps what is verified, and one that starts later what is pinned.
    this.deps.replica.reconciler.pin(toSourceKey(source));
    this.run('verify', source, { respond: onVerified, refuse });
  }

  /** Returns the `info` of a launch with the grant by which this agent reads its source, if it has one. */
  withGrant(info: TaskInfo, agentId: string): TaskInfo {
    const source = info.command?.source;
    if (source === undefined) return info;
    const grant = this.deriveGrant(source, parseJoinedHost(agentId));
    return { ...info, command: { ...info.command!, source: { ...source, grant } } };
  }

  /** `host` is the joined host that will receive the objects, if any. Throws NOT_ALLOWED. */
  requireGrant(source: SourceName, grant: string, host: string | undefined): void {
    const [given, expected] = [Buffer.from(grant), Buffer.from(this.deriveGrant(source, host))];
    if (given.length !== expected.length || !timingSafeEqual(given, expected))
      throw new MesozooError('NOT_ALLOWED', 'a host may read only the sources of its tasks');
  }

  /** Fetches a source that this master lacks from the others first. */
  read(
    request: SourceRequest<'read'>,
    outcome: Outcome<NonNullable<SourceResult<'read'>>>,
    mayFetch = true,
  ): void {
    const source = { owner: request.owner, id: request.id };
    const { respond, refuse } = outcome;
    const onRead = (result: SourceResult<'read'>) => {
      if (result !== undefined) {
        this.missingSinceMs.delete(toSourceKey(source));
        respond(result);
      } else if (!mayFetch) refuse(this.explainMissing(source));
      else
        this.deps.replica.fetcher.complete(source, () => {
          if (!this.isEnded) this.read(request, outcome, false);
        });
    };
    this.run('read', request, { respond: onRead, refuse });
  }

  *listProblems(): Generator<Problem> {
    yield* this.shares.listProblems();
    const { lacking } = this.deps.replica.reconciler;
    if (lacking.size === 0) return;
    const lost = [...this.catalog.listKeys('live').intersection(lacking)].map(parseSourceKey);
    for (const [owner, { length }] of Map.groupBy(lost, ({ owner }) => owner))
      yield {
        code: 'SOURCE_MISSING',
        severity: 'degraded',
        object: `sources/${owner}`,
        owner,
        message: `the leading master lacks ${length} of the sources that the tasks, schedules or services of ${owner} need`,
        remedy: `start the other masters, see the leader's log for a disk error, or have ${owner} send the directories again`,
      };
  }

  private explainMissing(source: SourceName): MesozooError {
    const nowMs = this.deps.clock.monotonicMs();
    const sinceMs = this.missingSinceMs.get(toSourceKey(source)) ?? nowMs;
    this.missingSinceMs.set(toSourceKey(source), sinceMs);
    const cause = `no running master has the source ${source.id}`;
    if (nowMs - sinceMs < MISSING_TIMEOUT_MS)
      return new MesozooError('UNAVAILABLE', `${cause} yet: try again`);
    return new MesozooError(
      'NO_SOURCE',
      `${cause}: start the master that accepted it, or send the directory again`,
    );
  }

  /** A rotation does not change it, so that it cannot fail a launch. Only a host's own login can use it. */
  private deriveGrant({ owner, id }: SourceName, host: string | undefined): string {
    return this.deps.seal.deriveName(JSON.stringify({ grant: 'source', owner, id, host }));
  }

  private run<Name extends SourceOperation>(
    name: Name,
    request: SourceRequest<Name> & { readonly owner: string },
    { respond, refuse }: Outcome<SourceResult<Name>>,
  ): void {
    // The reads of a large array must leave room for the uploads of its owner, and of all others.
    const holder: Holder =
      name === 'read'
        ? { name: 'the agents', allowance: 'share', canBeGranted: false }
        : this.deps.getHolder(request.owner);
    const refusal = operationLimit.findRefusal(this.operations, holder);
    if (refusal !== undefined) {
      refuse(refusal);
      return;
    }
    this.operations.add(holder.name, 1);
    this.deps.replica.local.run(name, request, (result) => {
      this.operations.add(holder.name, -1);
      if (this.isEnded) return;
      if (result instanceof MesozooError) refuse(result);
      else respond(result);
    });
  }
}
