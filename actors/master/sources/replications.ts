/** The leader's wait until the other running masters have a source on their disks. */
import type { CoordClient } from '#actors/client/contract.ts';
import type { Ports, Timer } from '#actors/ports/actor.ts';
import type { SourceName } from '#actors/ports/source-store.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { toSourceKey } from './names.ts';
import type { PeerMessages } from './peers.ts';
import type { SourceReplica } from './replica.ts';

const RESEND_MS = 500;
/** As for secrets. A master that is silent for longer fetches the source when it returns. */
const SILENCE_MS = 2_000;

type Done = (isEverywhere: boolean) => void;

interface Replication {
  readonly source: SourceName;
  readonly waiting: Done[];
  /** The masters that have stored the source, or cannot. */
  readonly answered: Set<string>;
  hasFailed: boolean;
  /** The number of other masters; infinite until it is known. */
  others: number;
  /** The monotonic time at which a master last said that it is still at work. */
  heardAtMs: number;
  timer: Timer | undefined;
}

interface ReplicationDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly client: CoordClient;
  readonly replica: SourceReplica;
}

export class SourceReplications {
  private readonly deps: ReplicationDeps;
  private readonly byKey = new Map<string, Replication>();

  constructor(deps: ReplicationDeps) {
    this.deps = deps;
  }

  /** `done` is called later, and never if the leadership ends first. */
  replicate(source: SourceName, done: Done): void {
    const { clock, client } = this.deps;
    const running = this.byKey.get(toSourceKey(source));
    if (running !== undefined) {
      running.waiting.push(done);
      return;
    }
    const replication: Replication = {
      source,
      waiting: [done],
      answered: new Set(),
      hasFailed: false,
      others: Number.POSITIVE_INFINITY,
      heardAtMs: clock.monotonicMs(),
      timer: undefined,
    };
    this.byKey.set(toSourceKey(source), replication);
    this.check(replication);
    client.request('children', { path: treePaths.masters }, (answer) => {
      // The number of masters stays unknown, so the silence ends the wait.
      if (!answer.ok) return;
      const { children } = answer.value;
      replication.others =
        children.filter((name) => name.startsWith(treePaths.masterPrefix)).length - 1;
      if (replication.answered.size >= replication.others) this.finish(replication);
    });
  }

  onChecked({ from, state, owner, id }: PeerMessages['checked']): void {
    const { clock, log } = this.deps;
    const replication = this.byKey.get(toSourceKey({ owner, id }));
    if (replication === undefined) return;
    if (state === 'pending') replication.heardAtMs = clock.monotonicMs();
    else replication.answered.add(from);
    if (state === 'failed') {
      log.warn('a master cannot store a source', { master: from, owner, id });
      replication.hasFailed = true;
    }
    if (replication.answered.size >= replication.others) this.finish(replication);
  }

  private check(replication: Replication): void {
    const { clock, log, replica } = this.deps;
    const { source, answered } = replication;
    replica.reconciler.pin(toSourceKey(source));
    replica.peers.send({ type: 'check', ...source });
    replication.timer = clock.after(RESEND_MS, () => {
      if (clock.monotonicMs() - replication.heardAtMs < SILENCE_MS) return this.check(replication);
      log.warn('timed out replicating a source to all masters', { ...source, have: answered.size });
      this.finish(replication);
    });
  }

  private finish(replication: Replication): void {
    const key = toSourceKey(replication.source);
    if (this.byKey.get(key) !== replication) return;
    this.byKey.delete(key);
    replication.timer?.cancel();
    const { waiting, answered, others, hasFailed } = replication;
    for (const done of waiting) done(!hasFailed && answered.size >= others);
  }
}
