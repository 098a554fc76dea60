/** Gives definitions that behave alike one form, so that writing a default changes nothing. */

import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { resolveAuto, type WrittenService } from '#protocol/services/auto-values.ts';
import { getDefaultRule } from '#protocol/services/network-spec.ts';
import { listForwardedIndexes } from '#protocol/services/ports.ts';
import { getScope } from '#protocol/services/spec/volumes.ts';
import { type Probe, toProbe } from '#protocol/tasks/spec/check-kinds.ts';
import { getNetwork } from '#protocol/tasks/spec/container-request.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';

export function toComparableRequest(request: TaskRequest) {
  const { container, image, output, readinessCheck, uris = [] } = request;
  return {
    exclusive: false,
    failsOnOom: false,
    keepsReport: false,
    sandbox: false,
    terminatesCommandOnly: false,
    // An image may have a stop signal of its own.
    killSignal: image === undefined ? 'SIGTERM' : undefined,
    labels: {},
    limits: {},
    ...request,
    namedSecrets: request.namedSecrets?.map(toCanonicalJson).sort() ?? [],
    timeoutWarning: request.timeoutWarning && { to: 'all', ...request.timeoutWarning },
    output: output && { append: false, reportsEnd: false, ...output },
    uris: uris.map((uri) => ({
      cache: false,
      executable: false,
      extract: true,
      ...(typeof uri === 'string' ? { value: uri } : uri),
    })),
    readinessCheck: readinessCheck && toComparableCheck(readinessCheck),
    container: {
      parameters: [],
      privileged: false,
      pull: 'missing',
      ...container,
      network: getNetwork(request),
      mounts: (container?.mounts ?? []).map((mount) => ({ readOnly: false, ...mount })),
      publish: (container?.publish ?? []).map((port) => ({ protocol: 'tcp', ...port })),
    },
  };
}

export function toComparableSettings(service: WrittenService) {
  const { settings } = service;
  const { name, config, traefik, dependsOn = [], volumes = [] } = settings;
  const resolved = resolveAuto(service);
  return {
    ...settings,
    ...resolved,
    healthCheck: resolved.healthCheck && {
      ...toComparableCheck(resolved.healthCheck),
      // `auto` follows `update.deadlineSeconds`, a change of which must restart nothing.
      gracePeriodSeconds: settings.healthCheck?.gracePeriodSeconds,
    },
    config: config.map((mapping) => ({ signal: 'SIGHUP', ...mapping })),
    dependsOn,
    ...toComparableNetworks(settings),
    traefik: traefik && { rule: getDefaultRule(name), scheme: 'http', ...traefik },
    volumes: volumes.map((volume) => ({
      path: volume.name,
      ...volume,
      scope: getScope(volume),
      readOnly: volume.readOnly || undefined,
    })),
  };
}

/** Returns all that a task gets from `networks`, or undefined without them. */
export function toComparableNetworks(settings: WrittenService['settings']) {
  const { networks, hostPorts = [] } = settings;
  if (networks === undefined) return undefined;
  const entries = Object.entries(networks).map(([name, network]) => [
    name,
    { aliases: [], internal: false, ...network },
  ]);
  return {
    networks: Object.fromEntries(entries),
    hostPorts: hostPorts.map((port) => ({ protocol: 'tcp', ...port })),
    boundPortIndexes: listForwardedIndexes(settings),
  };
}

function toComparableCheck(check: NonNullable<TaskRequest['readinessCheck']>) {
  const { intervalSeconds, startIntervalSeconds = intervalSeconds } = check;
  return { ...check, startIntervalSeconds, ...fillProbeDefaults(toProbe(check)) };
}

function fillProbeDefaults(probe: Probe) {
  switch (probe.kind) {
    case 'http':
      return { http: { path: '/', scheme: 'http', headers: {}, ...probe.settings } };
    case 'command':
    case 'argv':
    case 'tcp':
      return { http: undefined };
    default:
      return probe satisfies never;
  }
}
