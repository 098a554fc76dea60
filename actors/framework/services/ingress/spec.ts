/** Turns an operator's choices into the service of the ingress. Its versions are their only record. */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { parseChecked, record } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { LISTED_HOST } from '#protocol/resources/constraints.ts';
import {
  CERTIFICATE_VARIABLE,
  DATA_VOLUME,
  INGRESS_PROGRAM,
  INGRESS_SERVICE,
  type IngressChange,
  type IngressSettings,
  ingressDefaults,
  ingressSettings,
  ROUTES_FILE,
  ROUTES_KEY,
  SETTINGS_VARIABLE,
} from '#protocol/services/ingress.ts';
import { PER_AGENT, type ServiceSpec, serviceSpec } from '#protocol/services/service-spec.ts';
import { getTargetVersion, type Service } from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** Before release 1.4, any user could have a service of this name. */
export function findIngress({ services }: ServiceStore): Service | undefined {
  const service = services.get(INGRESS_SERVICE);
  const isIngress = service && getTargetVersion(service).request.argv?.[0] === INGRESS_PROGRAM;
  return isIngress && service.owner === LOCAL_USER ? service : undefined;
}

export function listIngressHosts(ingress: Service | undefined): readonly string[] {
  return (ingress && getTargetVersion(ingress).request.constraints[0]?.in) ?? [];
}

export function getIngressSettings(ingress: Service | undefined): IngressSettings {
  const text = ingress && getTargetVersion(ingress).request.env?.[SETTINGS_VARIABLE];
  // `local` can also apply this service from a file, with any text.
  return ingressSettings.safeParse(parseChecked(text ?? '', record({}))).data ?? {};
}

/** Throws NO_HOST or BAD_REQUEST. */
export function buildIngressSpec(deps: Deps, change: IngressChange): ServiceSpec {
  const ingress = findIngress(deps.store);
  if (ingress === undefined && deps.store.services.has(INGRESS_SERVICE))
    throw new MesozooError(
      'BAD_REQUEST',
      `another service has the name ${INGRESS_SERVICE}: remove it first`,
    );
  const known = listIngressHosts(ingress);
  const { hosts: written = known, ...changed } = change;
  const hosts = [...new Set(written)].sort();
  if (hosts.length === 0)
    throw new MesozooError('BAD_REQUEST', 'hosts: the ingress has no host yet: name at least one');
  // A host that is down may stay in the list.
  for (const host of hosts) if (!known.includes(host)) checkHost(deps, host);
  const settings = mergeSettings(getIngressSettings(ingress), changed);
  const { httpPort, httpsPort } = { ...ingressDefaults, ...settings };
  if (httpPort === httpsPort)
    throw new MesozooError('BAD_REQUEST', `HTTP and HTTPS both have port ${httpPort}: change one`);
  const agents = hosts.map((host) => ({ attribute: 'agentId', equals: host }));
  return serviceSpec.parse({
    name: INGRESS_SERVICE,
    count: PER_AGENT,
    // An instance gets the keys of own certificates, so no host may choose itself.
    constraints: [
      { attribute: LISTED_HOST, in: hosts, or: agents, because: 'it is no ingress host' },
    ],
    argv: [INGRESS_PROGRAM],
    env: { [SETTINGS_VARIABLE]: JSON.stringify(settings) },
    namedSecrets: settings.certificates?.map((name, at) => ({
      name,
      env: CERTIFICATE_VARIABLE + at,
    })),
    resources: { cpus: 0.1, mem: 256, ports: 1 },
    // Each connection takes memory, and a kill would end them all.
    limits: { mem: 2048 },
    volumes: [{ name: DATA_VOLUME, scope: 'instance' }],
    config: [{ key: ROUTES_KEY, file: ROUTES_FILE, onChange: 'none' }],
    readinessCheck: { http: { path: '/ready' } },
    // Settings with which Caddy cannot start stop at the first host. The deployment then waits for
    // the repair: a rollback would drop a new host on which Caddy is only not installed yet.
    update: { deadlineSeconds: 86_400, autoRollback: false, minReadySeconds: 1 },
    shutdown: { delaySeconds: 0 },
  });
}

/** Sorts the fields, so that the same settings are the same version. */
function mergeSettings(
  current: IngressSettings,
  changed: Omit<IngressChange, 'hosts'>,
): IngressSettings {
  const entries = Object.entries({ ...current, ...changed }).filter(([, value]) => value !== null);
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
}

function checkHost({ serviceHost }: Deps, host: string): void {
  const ids = serviceHost
    .listAgents([])
    .filter(({ hostname, agentId }) => hostname === host || agentId === host)
    .map(({ agentId }) => agentId);
  if (ids.length === 0)
    throw new MesozooError(
      'NO_HOST',
      `hosts: no agent on a host ${host} accepts tasks: choose one of "mesozoo agent ls"`,
    );
  if (ids.length > 1)
    throw new MesozooError(
      'BAD_REQUEST',
      `hosts: ${host} has several agents, and only one can have its ports: name one, such as ${ids[0]}`,
    );
}
