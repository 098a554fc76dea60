/**
 * Generates a client's random operations from the seed, on only a few registers so that clients
 * contend.
 */
import type { SeededRandom } from '#simulation/core/random.ts';
import type { Round } from '../checker/run-record.ts';

export type Intent =
  | {
      readonly kind: 'set';
      readonly path: string;
      readonly data: string;
      readonly expected: number;
    }
  | { readonly kind: 'read'; readonly path: string; readonly watch: boolean }
  | { readonly kind: 'sequential' };

/** Parent of the sequential znodes. */
export const SEQUENTIAL_PARENT = '/histories/line';
/** Parent of the ephemeral znodes of abandoned sessions. */
export const EPHEMERAL_PARENT = '/histories/presence';

export class Intents {
  private readonly name: string;
  private readonly random: SeededRandom;
  private readonly versions = new Map<string, number>();
  private counter = 0;

  constructor(name: string, random: SeededRandom) {
    this.name = name;
    this.random = random;
  }

  /** Draws between 1 and `countMax` operations to be sent together. */
  draw(round: Round, countMax: number): readonly Intent[] {
    return Array.from({ length: this.random.integer(1, countMax) }, () => this.one(round));
  }

  /** Remembers a version for later conditional sets. */
  seen(path: string, version: number): void {
    this.versions.set(path, version);
  }

  private one({ paths, number }: Round): Intent {
    const path = this.random.pick(paths);
    const kind = this.random.weighted({ read: 10, set: 5, condition: 5, sequential: 1 });
    if (kind === 'sequential') return { kind };
    if (kind === 'read') return { kind, path, watch: this.random.chance(0.2) };
    this.counter += 1;
    const data = `${this.name} ${number}.${this.counter}`;
    const expected = kind === 'condition' ? (this.versions.get(path) ?? 0) : -1;
    return { kind: 'set', path, data, expected };
  }
}
