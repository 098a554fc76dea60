/**
 * The messages with which supervisors detect and report missing NATS routes
 * (docs/design/hosts.md#missing-routes).
 */

import { z } from 'zod';
import { decode } from '../core/codec.ts';
import { MesozooError } from '../core/errors.ts';
import { createMasterWarning, type Problem } from './problems.ts';

export const ROUTE_REPORT_INTERVAL_MS = 2_500;

/**
 * Has names of hosts. On `supervisors.heard`, `others` are those that `host` has recently heard. On
 * `supervisors.unheard`, they are those that only other hosts hear.
 */
const routeReport = z.object({ host: z.string(), others: z.array(z.string()) });
export type RouteReport = z.infer<typeof routeReport>;

/** Returns undefined for a malformed message. */
export function readRouteReport(payload: Uint8Array): RouteReport | undefined {
  try {
    return routeReport.safeParse(decode(payload).value).data;
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    return undefined;
  }
}

/** Both hosts get the same problem. */
export function describeMissingRoute(host: string, other: string): Problem {
  const hosts = [host, other].sort();
  return createMasterWarning(`route/${hosts.join('/')}`, {
    message: `the NATS route between the hosts ${hosts.join(' and ')} is missing, although both are up`,
    remedy: 'check the network and the firewalls between them',
  });
}
