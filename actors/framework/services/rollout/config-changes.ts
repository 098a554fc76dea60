/** Finds the changes of configuration keys and named secrets that a service has yet to deploy. */

import { collectDependencies } from '#protocol/services/dependency-order.ts';
import { type Definition, getTargetVersion, type Service } from '../model/records.ts';
import { isSecret } from '../model/secrets.ts';
import { getDependencies } from '../needs/dependencies.ts';
import type { ServiceStore } from '../store/service-store.ts';

interface ConfigChange {
  /** The target version with the new values. */
  readonly definition: Definition;
  readonly keys: readonly string[];
  readonly author: string;
}

/** Returns undefined unless a key or secret has changed since the service's last deployment began. */
export function findConfigChange(
  { config }: ServiceStore,
  service: Service,
): ConfigChange | undefined {
  const target = getTargetVersion(service);
  // No instance of a new version could start while a key is missing.
  if (![...target.settings.config, ...target.pins].every(({ key }) => config.has(key)))
    return undefined;
  const changed = target.pins
    .map(({ key }) => config.get(key))
    .filter(({ sequence }) => sequence > service.configSequence);
  if (changed.length === 0) return undefined;
  const definition = { ...target, pins: config.pin(target) };
  return { definition, keys: changed.map(({ key }) => key), author: changed[0]!.author };
}

/** Includes the changes that were made while the service was stopped. */
export function getLatestDefinition(store: ServiceStore, service: Service): Definition {
  return findConfigChange(store, service)?.definition ?? getTargetVersion(service);
}

/**
 * Returns the running services on which this one depends, also indirectly, and which use one of the
 * secrets among `keys`. A database must have a new password before its clients can log in with it.
 */
export function listSharingDependencies(
  store: ServiceStore,
  service: Service,
  keys: readonly string[],
): Service[] {
  const collect = (name: string) => collectDependencies(name, (one) => getDependencies(store, one));
  return [...collect(service.name)].flatMap((name) => {
    const dependency = store.services.get(name);
    if (!dependency?.chart.isActive) return [];
    const { pins } = getTargetVersion(dependency);
    const isShared = pins.some((pin) => isSecret(pin) && keys.includes(pin.key));
    // Rollbacks can leave the dependencies in a cycle, whose services must not wait for each other.
    return isShared && !collect(name).has(service.name) ? dependency : [];
  });
}
