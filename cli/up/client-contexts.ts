/**
 * Maintains the command line's context on an agent-only host, which has no NATS server on loopback.
 */

import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import {
  type ClientContexts,
  type Enrollment,
  getTlsPaths,
} from '#supervisor/hosts/model/enrollment.ts';
import { formatNatsUrls } from '#supervisor/hosts/model/ports.ts';
import { readConfigFile, writeConfigFile } from '../core/config/config-file.ts';
import type { Config } from '../core/config/config-schema.ts';

export const clientContexts: ClientContexts = {
  add: addContext,
  update: updateContext,
  remove: removeContext,
};

/**
 * Adds a context named after the host. It does not become the current one, because other hosts may
 * share the file; see `findDefaultContext`. Rejects with BAD_ARGUMENT.
 */
function addContext(data: DataDirectory, enrollment: Enrollment): Promise<void> {
  const { name, servers } = enrollment;
  const context = { nats: formatNatsUrls(servers).split(','), tls: { ca: getTlsPaths(data).ca } };
  return editConfig(enrollment, (config) => ({
    ...config,
    contexts: { ...config.contexts, [name]: context },
  }));
}

/**
 * Updates the context's servers and keeps its credentials. A context that the user has deleted is
 * not recreated.
 */
function updateContext(enrollment: Enrollment): Promise<void> {
  const { name, servers } = enrollment;
  return editConfig(enrollment, (config) => {
    const existing = config.contexts[name];
    const nats = formatNatsUrls(servers).split(',');
    return (
      existing && { ...config, contexts: { ...config.contexts, [name]: { ...existing, nats } } }
    );
  });
}

function removeContext(enrollment: Enrollment): Promise<void> {
  return editConfig(
    enrollment,
    ({ current, contexts: { [enrollment.name]: removed, ...contexts } }) =>
      removed && { contexts, ...(current !== enrollment.name && { current }) },
  );
}

async function editConfig({ joined }: Enrollment, edit: (config: Config) => Config | undefined) {
  if (joined?.configFile === undefined) return;
  const edited = edit((await readConfigFile(joined.configFile)) ?? { contexts: {} });
  if (edited !== undefined) writeConfigFile(joined.configFile, edited);
}
