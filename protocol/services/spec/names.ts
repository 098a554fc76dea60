/**
 * The names of services and applications. The service `db` of `shop` is `shop-db`
 * (docs/design/services.md#application-names).
 */
import { z } from 'zod';

/** A DNS label. */
export const serviceNamePattern = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const LABEL_RULE = 'at most 63 lower-case letters, digits and inner "-"';
const UNSCOPED_PATTERN = /^[a-z].{0,39}$/;

export const serviceName = z.string().regex(serviceNamePattern, `a service name: ${LABEL_RULE}`);
export const applicationName = z
  .string()
  .regex(serviceNamePattern, `an application name: ${LABEL_RULE}`);

export interface ScopedName {
  /** The full name. */
  readonly name: string;
  readonly application?: string | undefined;
}

/** Returns the name that a service or volume of the application has in the cluster. */
export function toFullName(application: string | undefined, shortName: string): string {
  return application === undefined ? shortName : `${application}-${shortName}`;
}

/** Returns the name that the application's file uses. */
export function toShortName({ name, application }: ScopedName): string {
  return name.slice(toFullName(application, '').length);
}

export function describeApplication(application: string | undefined): string {
  return application === undefined ? 'no application' : `the application ${application}`;
}

export function* findNameErrors({ name, application }: ScopedName) {
  const path = ['name'];
  if (application === undefined && !UNSCOPED_PATTERN.test(name))
    yield {
      path,
      message:
        'a service name: outside an application, at most 40 characters, starting with a letter',
    };
  if (!name.startsWith(toFullName(application, '')))
    yield { path, message: `expected the full name: write ${toFullName(application, name)}` };
}
