/** Holds the versions of all configuration keys. Each version is one immutable record. */
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ConfigVersionView } from '#protocol/services/config-api.ts';
import type { ConfigMapping } from '#protocol/services/service-spec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { hashText } from '../model/definitions.ts';
import type { ConfigPin } from '../model/records.ts';
import { RecordDirectory } from './record-directory.ts';

export interface ConfigVersion extends Omit<ConfigVersionView, 'bytes'> {
  /** Orders the changes of all keys. */
  readonly sequence: number;
  readonly idempotencyKey?: string;
}

export class ConfigStore {
  readonly records = new RecordDirectory<ConfigVersion>(treePaths.configVersions);
  /** The sequence number of the last change. */
  sequence = 0;
  private storedBytes = 0;
  /** The versions of each key, newest first. */
  private readonly byKey = new Map<string, ConfigVersion[]>();

  /** `usedSequence` is the highest number that a service refers to. Its key may be gone. */
  restore(versions: readonly ConfigVersion[], usedSequence: number): void {
    for (const version of versions.toSorted((a, b) => a.sequence - b.sequence))
      this.insert(version);
    this.sequence = Math.max(this.sequence, usedSequence);
  }

  /** Returns the current version of each key. */
  list(): ConfigVersion[] {
    return Array.from(this.byKey.values(), ([current]) => current!);
  }

  /** Newest first; empty for an unknown key. */
  listVersions(key: string): readonly ConfigVersion[] {
    return this.byKey.get(key) ?? [];
  }

  has(key: string): boolean {
    return this.byKey.has(key);
  }

  /** Returns the current version. Throws NO_CONFIG_KEY. */
  get(key: string): ConfigVersion {
    const [current] = this.listVersions(key);
    if (current !== undefined) return current;
    throw new MesozooError(
      'NO_CONFIG_KEY',
      `there is no configuration key ${key}: create it with "mesozoo config set ${key} VALUE"`,
    );
  }

  /** Returns the key's pinned value, or without a pin its current one. Throws NO_CONFIG_KEY. */
  resolve(key: string, pins: readonly ConfigPin[]): string {
    const pin = pins.find((one) => one.key === key);
    if (pin === undefined) return this.get(key).value;
    const found = this.listVersions(key).find(({ sequence }) => sequence === pin.sequence);
    if (found !== undefined) return found.value;
    throw new MesozooError(
      'NO_CONFIG_KEY',
      `version ${pin.version} of the configuration key ${key} was removed: set the key, and apply the service's file`,
    );
  }

  /** Pins the current values of the keys whose changes are rolled out. Missing keys are skipped. */
  pin(mappings: readonly ConfigMapping[]): ConfigPin[] {
    return mappings
      .filter(({ key, onChange }) => onChange === 'rollout' && this.byKey.has(key))
      .map(({ key }) => {
        const { version, sequence, value } = this.get(key);
        return { key, version, sequence, digest: hashText(value) };
      });
  }

  /**
   * Adds a version, and drops the old ones whose sequence numbers are not `pinned`. Throws
   * TOO_MANY_REQUESTS, and changes nothing, if the store would grow beyond its limit.
   */
  add(version: Omit<ConfigVersion, 'sequence'>, pinned: ReadonlySet<number>): ConfigVersion {
    const added = { ...version, sequence: this.sequence + 1 };
    const { kept = [], dropped = [] } = Object.groupBy(
      [added, ...this.listVersions(added.key)],
      ({ sequence }, age) =>
        age < limits.revisionsKept || pinned.has(sequence) ? 'kept' : 'dropped',
    );
    const growthBytes = countBytes([added]) - countBytes(dropped);
    if (growthBytes > 0 && this.storedBytes + growthBytes > limits.configBytesTotal)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `with this value of ${added.key}, the configuration keys and their histories would exceed ${limits.configBytesTotal} bytes: remove a key first`,
      );
    this.insert(added);
    this.records.put(String(added.sequence), added);
    this.deleteRecords(dropped);
    this.byKey.set(added.key, kept);
    return added;
  }

  /** Deletes the oldest version first, so that a failover in between cannot restore an old value. */
  remove(key: string): void {
    this.deleteRecords(this.listVersions(key).toReversed());
    this.byKey.delete(key);
  }

  private deleteRecords(versions: readonly ConfigVersion[]): void {
    for (const { sequence } of versions) this.records.delete(String(sequence));
    this.storedBytes -= countBytes(versions);
  }

  private insert(version: ConfigVersion): void {
    this.storedBytes += countBytes([version]);
    this.byKey.set(version.key, [version, ...this.listVersions(version.key)]);
    this.sequence = version.sequence;
  }
}

function countBytes(versions: readonly ConfigVersion[]): number {
  return versions.reduce((sum, { value }) => sum + Buffer.byteLength(JSON.stringify(value)), 0);
}
