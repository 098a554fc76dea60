/**
 * Holds the versions of all configuration keys and named secrets (model/secrets.ts). Each version is
 * one immutable record. The `value` of a secret is the id of an encrypted set on the masters' disks.
 */

import {
  type Allowance,
  countEntries,
  type Holder,
  OwnerCounts,
  SharedLimit,
  type TableUsage,
} from '#actors/shared/auth/shared-limit.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ConfigVersionView } from '#protocol/services/config-api.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { hashText } from '../model/definitions.ts';
import type { ConfigPin, Definition } from '../model/records.ts';
import { isSecret, toSecretKey } from '../model/secrets.ts';
import { RecordDirectory } from './record-directory.ts';

export interface ConfigVersion extends Omit<ConfigVersionView, 'bytes'> {
  /** Orders the changes of all keys. */
  readonly sequence: number;
  readonly idempotencyKey?: string;
  /** For a secret: the length of its value. */
  readonly secretBytes?: number;
}

const refusal = { code: 'QUOTA_EXCEEDED', remedy: 'remove a key first' } as const;
const keyLimit = new SharedLimit({
  what: 'configuration keys and secrets',
  limit: limits.configKeys,
  ...refusal,
});
const byteLimit = new SharedLimit({
  what: 'bytes of configuration values and their histories',
  limit: limits.configBytesTotal,
  ...refusal,
});

export class ConfigStore {
  readonly records = new RecordDirectory<ConfigVersion>(treePaths.configVersions);
  /** The sequence number of the last change. */
  sequence = 0;
  private readonly storedBytes = new OwnerCounts();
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

  findPinned({ key, sequence }: ConfigPin): ConfigVersion | undefined {
    return this.listVersions(key).find((one) => one.sequence === sequence);
  }

  /** Returns the key's pinned value, or without a pin its current one. Throws NO_CONFIG_KEY. */
  resolve(key: string, pins: readonly ConfigPin[]): string {
    const pin = pins.find((one) => one.key === key);
    if (pin === undefined) return this.get(key).value;
    const found = this.findPinned(pin);
    if (found !== undefined) return found.value;
    throw new MesozooError(
      'NO_CONFIG_KEY',
      `version ${pin.version} of the configuration key ${key} was removed: set the key, and apply the service's file`,
    );
  }

  /**
   * Pins the current values of the secrets, and of the keys whose changes are rolled out. Missing
   * ones are skipped.
   */
  pin({ settings, request }: Pick<Definition, 'settings' | 'request'>): ConfigPin[] {
    const keys = settings.config.filter(({ onChange }) => onChange === 'rollout');
    const secrets = new Set(request.namedSecrets?.map(({ name }) => toSecretKey(name)));
    return [...keys.map(({ key }) => key), ...[...secrets].sort()]
      .filter((key) => this.byKey.has(key))
      .map((key) => {
        const { version, sequence, value } = this.get(key);
        return { key, version, sequence, digest: hashText(value) };
      });
  }

  /** Returns the definition with the current values of its named secrets. Its other pins stay. */
  pinSecrets(definition: Definition): Definition {
    const others = definition.pins.filter((pin) => !isSecret(pin));
    return { ...definition, pins: [...others, ...this.pin(definition).filter(isSecret)] };
  }

  /** Whether the key has the pinned value, perhaps as another version. */
  isCurrent({ key, digest }: ConfigPin): boolean {
    return this.has(key) && hashText(this.get(key).value) === digest;
  }

  /**
   * Adds a version, and drops the old ones whose sequence numbers are not `pinned`. Throws
   * QUOTA_EXCEEDED, and changes nothing, if the store would grow beyond `allowance`.
   */
  add(
    version: Omit<ConfigVersion, 'sequence'>,
    pinned: ReadonlySet<number>,
    allowance: Allowance,
  ): ConfigVersion {
    const added = { ...version, sequence: this.sequence + 1 };
    const holder = { name: added.owner, allowance };
    if (!this.has(added.key)) keyLimit.require(this.countKeys(), holder);
    const versions = [added, ...this.listVersions(added.key)];
    const listDropped = (depth: number) =>
      versions.slice(depth).filter(({ sequence }) => !pinned.has(sequence));
    const getGrowthBytes = (depth: number) => countBytes([added]) - countBytes(listDropped(depth));
    // Each change adds a version, so a user whose share is used up could not even shorten a value.
    // The key then keeps a shorter history. An operator has no share, and is refused instead.
    const depthMin = allowance === 'all' ? limits.revisionsKept : 1;
    let depth: number = limits.revisionsKept;
    while (depth > depthMin && !byteLimit.hasRoom(this.storedBytes, holder, getGrowthBytes(depth)))
      depth -= 1;
    byteLimit.require(this.storedBytes, holder, getGrowthBytes(depth));
    const dropped = listDropped(depth);
    const kept = versions.filter((one) => !dropped.includes(one));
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

  listProblems(getHolder: (owner: string) => Holder): Iterable<Problem> {
    return [
      ...keyLimit.listProblems('config-keys', this.countKeys(), getHolder),
      ...byteLimit.listProblems('config-bytes', this.storedBytes, getHolder),
    ];
  }

  private countKeys(): TableUsage {
    return countEntries(this.byKey, ([current]) => current!.owner);
  }

  private deleteRecords(versions: readonly ConfigVersion[]): void {
    for (const { sequence } of versions) this.records.delete(String(sequence));
    for (const version of versions) this.storedBytes.add(version.owner, -countBytes([version]));
  }

  private insert(version: ConfigVersion): void {
    this.storedBytes.add(version.owner, countBytes([version]));
    this.byKey.set(version.key, [version, ...this.listVersions(version.key)]);
    this.sequence = version.sequence;
  }
}

function countBytes(versions: readonly ConfigVersion[]): number {
  return versions.reduce((sum, { value }) => sum + Buffer.byteLength(JSON.stringify(value)), 0);
}
