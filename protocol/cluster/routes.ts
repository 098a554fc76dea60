/** The messages with which supervisors detect and report missing NATS routes (decision 112). */
import { z } from 'zod';
import { decode } from '../core/codec.ts';
import { MesozooError } from '../core/errors.ts';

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

/** Both hosts get the same text. */
export function describeMissingRoute(host: string, other: string): string {
  const hosts = [host, other].sort().join(' and ');
  return `the NATS route between the hosts ${hosts} is missing, although both are up: check the network and the firewalls between them`;
}
