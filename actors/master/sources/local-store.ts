/** This master's store of sources, with what the actor must know about it without asking. */
import type { Clock } from '#actors/ports/actor.ts';
import type {
  SourceOperation,
  SourceRequest,
  SourceResult,
  SourceStore,
} from '#actors/ports/source-store.ts';
import { OwnerCounts } from '#actors/shared/auth/shared-limit.ts';
import { MesozooError } from '#protocol/core/errors.ts';

/** A store that has answered none of its operations for this long waits for a disk that hangs. */
const STALLED_MS = 20_000;

export class LocalSources {
  readonly bytes = new OwnerCounts();
  readonly objects = new OwnerCounts();
  /** The keys of the sources that were found complete and durable. */
  readonly verified = new Set<string>();
  /** The number of operations in progress. */
  backlog = 0;
  private readonly clock: Clock;
  private readonly store: SourceStore;
  private progressAtMs = 0;

  constructor(clock: Clock, store: SourceStore) {
    this.clock = clock;
    this.store = store;
  }

  get isUnused(): boolean {
    return this.store.isUnused;
  }

  get isStalled(): boolean {
    return this.backlog > 0 && this.clock.monotonicMs() - this.progressAtMs > STALLED_MS;
  }

  run<Name extends SourceOperation>(
    name: Name,
    request: SourceRequest<Name>,
    done: (result: SourceResult<Name> | MesozooError) => void,
  ): void {
    if (this.backlog++ === 0) this.progressAtMs = this.clock.monotonicMs();
    this.store.run(name, request, (outcome) => {
      this.backlog -= 1;
      this.progressAtMs = this.clock.monotonicMs();
      for (const [owner, { bytes, objects }] of outcome.amounts) {
        this.bytes.add(owner, bytes - this.bytes.getAmount(owner));
        this.objects.add(owner, objects - this.objects.getAmount(owner));
      }
      if (outcome.hasLostObjects) this.verified.clear();
      done('error' in outcome ? MesozooError.fromBody(outcome.error) : outcome.value);
    });
  }
}
