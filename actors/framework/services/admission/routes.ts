/**
 * Who may claim requests in Traefik. All routers compete for every request, so a rule or a priority
 * could take another service's requests, with their cookies. Only the default rule has an owner:
 * that of the service's name (docs/design/access.md#routes).
 */
import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { SERVICE_DOMAIN } from '#protocol/services/catalog.ts';
import { getDefaultRule, type TraefikRouter } from '#protocol/services/network-spec.ts';
import type { ServiceSettings } from '#protocol/services/service-spec.ts';
import { listLiveVersions, type Service } from '../model/records.ts';
import type { ServiceStore } from '../store/service-store.ts';

/**
 * Throws NOT_ALLOWED if the settings claim something new, and the caller lacks `route`. As for a
 * port below 1024, the caller's permission counts: an operator can give a user's service one rule,
 * which its owner may then keep, but not alter.
 */
export function authorizeRoute(
  store: ServiceStore,
  { name, traefik }: ServiceSettings,
  owner: string,
  caller: Caller,
): void {
  if (traefik === undefined || caller.may('route')) return;
  const service = store.services.get(name);
  const current = service ? listRouters(service) : [];
  const refuse = (field: string, cause: string, remedy: string) =>
    new MesozooError(
      'NOT_ALLOWED',
      `${field}: ${cause}: ${remedy}, or ask an operator for "mesozoo grant ${caller.name} route"`,
      { field },
    );

  const domains = new Set(current.flatMap(listDomains));
  if (listDomains(traefik).some((domain) => !domains.has(domain)))
    throw refuse(
      'traefik.tls.domains',
      `${caller.name} may not have Traefik request certificates for new domains`,
      'omit them',
    );

  const defaultRule = getDefaultRule(name);
  const { rule = defaultRule, priority } = traefik;
  const withSameRule = current.filter((one) => (one.rule ?? defaultRule) === rule);
  // Omitting a priority is a change too: Traefik then takes the rule's length, which may be higher.
  if (withSameRule.some((one) => one.priority === priority)) return;
  const isNewRule = rule !== defaultRule && withSameRule.length === 0;
  if (rule !== defaultRule || priority !== undefined) {
    const field = isNewRule ? 'rule' : 'priority';
    throw refuse(
      `traefik.${field}`,
      `${caller.name} may not choose a ${field}, which could take the requests of other services`,
      current.length > 0 ? 'keep the current one' : 'omit it',
    );
  }
  const host = `${name}.${SERVICE_DOMAIN}`;
  for (const other of store.services.values())
    if (other.owner !== owner && listRouters(other).some((one) => namesHost(one, host)))
      throw refuse(
        'name',
        `the Traefik rule of the service ${other.name} has the host ${host}`,
        'choose another name',
      );
}

function listRouters(service: Service): TraefikRouter[] {
  return listLiveVersions(service).flatMap(({ settings }) => settings.traefik ?? []);
}

function listDomains({ tls }: TraefikRouter): string[] {
  return tls?.domains?.flatMap(({ main, sans = [] }) => [main, ...sans]) ?? [];
}

/** Traefik quotes a host in backticks or double quotes, and ignores its case and a final dot. */
function namesHost({ rule = '' }: TraefikRouter, host: string): boolean {
  const words = rule.toLowerCase().split(/[`"]/);
  return words.includes(host) || words.includes(`${host}.`);
}
