/** Turns a stored version back into the fields of its file, for the service's managers to read. */

import { toWrittenReadiness } from '#protocol/services/auto-values.ts';
import type { ServiceDefinition } from '#protocol/services/service-views.ts';
import { PRIVATE_NETWORK } from '#protocol/services/spec/networks.ts';
import { toWrittenWorker } from '#protocol/services/spec/worker-command.ts';
import { maskUrisOf } from '#protocol/tasks/spec/uris.ts';
import { getTargetVersion, type Service } from '../model/records.ts';

export function toDefinitionView(service: Service): ServiceDefinition {
  const { number, request, settings, payload } = getTargetVersion(service);
  // `splitSpec` has added the retry settings.
  const { retry, requeue, image, command, argv, container, ...task } = maskUrisOf(request);
  const { name, application, interpolation, conditions, listen, protocol, ports, ...rest } =
    settings;
  const fields = {
    image,
    command,
    argv,
    ...toWrittenWorker(request),
    count: service.count,
    ...task,
    name: undefined,
    secrets: payload?.secrets,
    sealedEnv: payload?.variables,
    files: payload?.files.map(({ path }) => path),
    container:
      container?.network === PRIVATE_NETWORK ? { ...container, network: undefined } : container,
    readinessCheck: toWrittenReadiness(request),
    ports: ports?.map(({ index, ...port }) => port),
    ...(ports === undefined && listen !== undefined && { listen, protocol }),
    ...rest,
    dependsOn: settings.dependsOn?.map(
      (dependency) => conditions?.find((one) => one.service === dependency) ?? dependency,
    ),
  };
  return { version: number, fields };
}
