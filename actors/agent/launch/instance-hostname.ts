/** Gives an instance's container a host name that outlasts it, because programs file data under that name. */
import { hash } from 'node:crypto';
import { getParameterValues } from '#protocol/tasks/spec/docker-parameters.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import { getInstance } from '../model/attempt.ts';
import type { AssignedTask } from '../model/task.ts';

const DNS_LABEL_LENGTH_MAX = 63;

/** The parameter `hostname` overrides the result. A change of these names would hide users' data. */
export function withInstanceHostname(spec: LaunchSpec, task: AssignedTask): LaunchSpec {
  const { container } = spec;
  // On the host's network a container has the host's name, and no other would resolve.
  if (container?.kind !== 'image' || container.network === 'host') return spec;
  // The engine refuses a name for a container in the host's UTS namespace.
  if (getParameterValues(container.parameters, 'uts').includes('host')) return spec;
  const instance = getInstance({ task });
  if (instance === undefined || container.hostname !== undefined) return spec;
  const { service, index } = instance;
  const fits = `${service}-${index}`.length <= DNS_LABEL_LENGTH_MAX;
  const suffix = fits ? `-${index}` : `-${hash('sha256', service).slice(0, 8)}-${index}`;
  const hostname = service.slice(0, DNS_LABEL_LENGTH_MAX - suffix.length) + suffix;
  return { ...spec, container: { ...container, hostname } };
}
