/** The keys that are left out, because the same programs run without them, on the same data. */
import type { Project, RuleContext } from './rule.ts';

/** The paths of the keys, by their note. `*` is any name. */
export const ignoredKeys: Readonly<Record<string, readonly string[]>> = {
  'ignored, as by "docker compose up --detach" on Linux': [
    'services.*.attach',
    'services.*.develop',
    'services.*.cpu_count',
    'services.*.cpu_percent',
    'services.*.credential_spec',
    'services.*.deploy.endpoint_mode',
    'services.*.deploy.labels',
    'services.*.deploy.mode',
    'services.*.deploy.placement.preferences',
    'services.*.deploy.restart_policy.delay',
    'services.*.deploy.restart_policy.window',
    'services.*.deploy.rollback_config',
    'services.*.deploy.update_config',
    'secrets.*.labels',
    'configs.*.labels',
  ],
  'ignored, because reservations decide how a busy host is shared': [
    'services.*.blkio_config.weight',
    'services.*.blkio_config.weight_device',
    'services.*.cpu_shares',
    'services.*.mem_swappiness',
    'services.*.oom_score_adj',
  ],
  'ignored on networks and volumes': ['networks.*.labels', 'volumes.*.labels'],
};

export function dropIgnoredKeys(project: Project, note: RuleContext['note']): Project {
  const copy = structuredClone(project);
  for (const [message, paths] of Object.entries(ignoredKeys))
    for (const path of paths) {
      // Compose prints some empty maps that are not written.
      const isWritten = takeValues(copy, path.split('.')).some(
        (value) => JSON.stringify(value ?? {}) !== '{}',
      );
      if (isWritten) note(message, path.split('*.')[1]!);
    }
  return copy;
}

/** Deletes the values at a path, and returns them. */
function takeValues(parent: unknown, [key, ...rest]: string[]): unknown[] {
  const map = (parent ?? {}) as Record<string, unknown>;
  const values = key === '*' ? Object.values(map) : [map[key!]];
  if (rest.length > 0) return values.flatMap((value) => takeValues(value, rest));
  delete map[key!];
  return values;
}
