/** The steps for a host's settings, in its files and in a supervisor's handover. */

type StoredSettings = Readonly<Record<string, unknown>>;

/** The files use the option's name, and a handover uses its key. */
const CONTAINER_MOUNTS = ['container-mounts', 'containerMounts'];

/** Releases 1.3 and 1.4 saved `--container-mounts`, which had no effect, and `auto` for `--anonymous off`. */
export function upgradeSettings(stored: StoredSettings): StoredSettings {
  const entries = Object.entries(stored).filter(([name]) => !CONTAINER_MOUNTS.includes(name));
  return {
    ...Object.fromEntries(entries),
    ...(stored.anonymous === 'auto' && { anonymous: 'off' }),
  };
}
