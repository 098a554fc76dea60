/**
 * The fields of a service that release 1.0 lacks. After a rollback it would ignore them, and so run
 * a singleton twice or skip a migration. They are refused until the upgrade is finalized.
 */
import { isFeatureEnabled, refuseFeature } from '../core/cluster-version.ts';
import type { ServiceSpec } from './service-spec.ts';

/** A path leads through lists. None of these fields has a default. */
const NEW_FIELDS = [
  'beforeDeploy',
  'dependsOn',
  'files.template',
  'healthCheck.http.headers',
  'interpolate',
  'killSignal',
  'ports',
  'readinessCheck.consecutiveFailures',
  'readinessCheck.http.headers',
  'singleton',
  'traefik.priority',
  'traefik.scheme',
  'traefik.serversTransport',
  'traefik.sticky',
  'traefik.tls',
];

/** Throws NOT_FINALIZED, with the field's name, if the spec has a field that the cluster lacks. */
export function requireSupportedFields(spec: ServiceSpec, clusterVersion: string): void {
  if (isFeatureEnabled('serviceFields', clusterVersion)) return;
  const field = NEW_FIELDS.find((path) => isSet(spec, path.split('.')));
  if (field !== undefined) throw refuseFeature('serviceFields', clusterVersion, field);
}

function isSet(value: unknown, [key, ...rest]: readonly string[]): boolean {
  if (key === undefined || value === undefined) return value !== undefined;
  return [value].flat().some((one) => isSet((one as Record<string, unknown>)[key], rest));
}
