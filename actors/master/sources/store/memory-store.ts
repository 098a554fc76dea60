/** The store of a master without a directory, as in the simulator. */
import type { Ports } from '#actors/ports/actor.ts';
import type {
  SourceOperation,
  SourceOutcome,
  SourceRequest,
  SourceStore,
} from '#actors/ports/source-store.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { PackFiles } from './pack-index.ts';
import { PackStore } from './pack-store.ts';

export class MemoryPackFiles implements PackFiles {
  readonly contents = new Map<string, Uint8Array>();

  list(): { name: string; bytes: number }[] {
    return Array.from(this.contents, ([name, { length }]) => ({ name, bytes: length }));
  }

  read(name: string, bytes?: number): Uint8Array | undefined {
    return this.contents.get(name)?.subarray(0, bytes);
  }

  write(name: string, content: Uint8Array): void {
    this.contents.set(name, content);
  }

  remove(name: string): void {
    this.contents.delete(name);
  }
}

export class MemorySourceStore implements SourceStore {
  isUnused: boolean;
  private readonly clock: Ports['clock'];
  private readonly store: PackStore;

  constructor(
    { clock, random }: Pick<Ports, 'clock' | 'random'>,
    digest: SecretSource,
    files: PackFiles = new MemoryPackFiles(),
  ) {
    this.clock = clock;
    this.isUnused = files.list().length === 0;
    const monotonicMs = () => clock.monotonicMs();
    this.store = new PackStore({ files, random, monotonicMs, seal: new Seal(digest) });
  }

  run<Name extends SourceOperation>(
    name: Name,
    request: SourceRequest<Name>,
    done: (outcome: SourceOutcome<Name>) => void,
  ): void {
    this.isUnused = false;
    const outcome = this.store.run(name, request);
    this.clock.after(0, () => done(outcome));
  }
}
