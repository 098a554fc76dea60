/** The steps for what a supervisor has stored: its unit, its options and the record of upgrades. */

import {
  isOlderMinorRelease,
  LATEST_CLUSTER_VERSION,
  OLDEST_CLUSTER_VERSION,
} from '#protocol/core/cluster-version.ts';

/** The release that has introduced `settings.json`. */
export const SETTINGS_FILE_SINCE = '1.3';

/** Where releases 1.0 to 1.2 remembered the options of a host. */
export interface RememberedOptions {
  /** The content of `host.json`. Only a joined host has options there. */
  readonly enrollment?: {
    readonly address?: string;
    readonly joined?: { readonly options?: Readonly<Record<string, unknown>> };
  };
  /** The external NATS server of the last start. */
  readonly natsUrl: string | undefined;
  readonly unitArguments: readonly string[];
}

/** Returns options by their keys, also some that are no settings. Those of the unit came last. */
export function collectOptions(remembered: RememberedOptions): Record<string, unknown> {
  const { enrollment, natsUrl, unitArguments } = remembered;
  const options: Record<string, unknown> = {
    ...enrollment?.joined?.options,
    // Nothing says whether an operator wrote the address, so it counts as written.
    address: enrollment?.address,
    nats: natsUrl,
  };
  // An operator who has edited the unit may have written `--name=value`.
  const words = unitArguments.flatMap((word) => /^(--[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word);
  for (const [index, word] of words.entries()) {
    if (!word.startsWith('--')) continue;
    const key = word.slice(2).replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
    options[key] = words[index + 1];
  }
  // A setting has no login. The unit's own start still passes it, and saves it.
  if (typeof options.nats === 'string')
    options.nats = options.nats.replace(/(?<=^|,|\/\/)[^,/]*@/g, '');
  return options;
}

/** The units of releases 1.0 to 1.3 may have `--container-mounts`, and `auto` for `--anonymous off`. */
export function upgradeUnitArguments(words: readonly string[]): string[] {
  return words.flatMap((word, index) => {
    const previous = words[index - 1];
    if (/^--container-mounts(=|$)/.test(word) || previous === '--container-mounts') return [];
    const isAuto = word === '--anonymous=auto' || (previous === '--anonymous' && word === 'auto');
    return isAuto ? word.replace('auto', 'off') : word;
  });
}

interface Versioned {
  readonly version?: string;
}

interface UpgradeRecord {
  readonly target?: Versioned | undefined;
  readonly clusterVersion?: string | undefined;
  readonly order?:
    | { readonly action: { readonly type: string; readonly release?: Versioned } }
    | undefined;
}

/**
 * A cluster may have been stopped in an upgrade to an earlier release. That upgrade can no longer be
 * finished or rolled back, and would keep hosts from joining. Its order would start that release.
 */
export function closeEarlierUpgrade<Stored extends UpgradeRecord>(stored: Stored): Stored {
  const isEarlier = (release: Versioned | undefined) =>
    isOlderMinorRelease(release?.version ?? '', LATEST_CLUSTER_VERSION);
  const { target, order, clusterVersion = '' } = stored;
  return {
    ...stored,
    ...(isEarlier(target) && { state: 'idle', target: undefined }),
    ...(isEarlier(order?.action.release) && { order: undefined }),
    ...(isOlderMinorRelease(clusterVersion, OLDEST_CLUSTER_VERSION) && {
      clusterVersion: undefined,
    }),
  };
}
