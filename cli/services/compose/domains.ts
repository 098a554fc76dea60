/**
 * The top-level key `x-domains`, which maps `SERVICE` or `SERVICE:PUBLISHED_PORT` to a list of
 * domains. It cannot be inside a service, because Compose prints only top-level extensions as JSON.
 */
import { isMap } from '#protocol/core/checks.ts';
import { domainNames } from '#protocol/services/spec/domains.ts';
import type { FieldIssue } from '../../tasks/jobs/document.ts';
import { type Fragment, type Project, toServiceName } from './rule.ts';

export const DOMAINS_KEY = 'x-domains';

/** Adds the domains to the ports of the translated services, and returns what is refused. */
export function addDomains(
  project: Project,
  services: ReadonlyMap<string, Fragment>,
): FieldIssue[] {
  const written = project[DOMAINS_KEY];
  if (written === undefined || written === null) return [];
  if (!isMap(written))
    return [{ path: [DOMAINS_KEY], message: 'expected a map such as {web: [shop.example.org]}' }];
  return Object.entries(written).flatMap(([key, value]) => {
    const at = (message: string) => ({ path: [DOMAINS_KEY, key], message });
    const [name = '', published] = key.split(':');
    const service = services.get(toServiceName(project, name));
    if (service === undefined) return at(`${name} is not among the services`);
    const { data: domains, error } = domainNames.unwrap().safeParse(value);
    if (error) return at(error.issues[0]!.message);
    const [port, other] = (service.ports ?? []).filter(
      ({ listen }) => published === undefined || published === String(listen),
    );
    if (port === undefined)
      return at('the ingress needs a published TCP port above 1023, without an address: add one');
    if (other !== undefined)
      return at(`${name} publishes several ports: name one, as in "${name}:${port.listen}"`);
    port.domains = [...(port.domains ?? []), ...domains];
    return [];
  });
}
