/** Builds and compares the definitions of a service's versions. */

import { createHash } from 'node:crypto';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { isMap } from '#protocol/core/checks.ts';
import { shorten } from '#protocol/core/format.ts';
import { toWrittenReadiness } from '#protocol/services/auto-values.ts';
import { INGRESS_SERVICE } from '#protocol/services/ingress.ts';
import type { InstanceCount } from '#protocol/services/service-spec.ts';
import type { FieldChange } from '#protocol/services/service-views.ts';
import { getReadinessCheck } from '#protocol/services/spec/image-health-check.ts';
import { toWrittenWorker } from '#protocol/services/spec/worker-command.ts';
import { maskUrisOf } from '#protocol/tasks/spec/uris.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { toComparableNetworks, toComparableRequest, toComparableSettings } from './comparable.ts';
import type { Definition, Service } from './records.ts';
import { isSecret, withoutSecrets } from './secrets.ts';

/** These bound the size of a service's record, which contains the changes of each deployment. */
const CHANGES_MAX = 20;
const TEXT_MAX = 200;

export function hashText(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 22);
}

/** The digest is keyed, so it is of no use for guessing the value. */
export function digestPrivateValue(value: unknown, seal: Pick<Seal, 'deriveName'>): string {
  return seal.deriveName(toCanonicalJson(value));
}

/** Replaces the fields that are stored encrypted by their digests. */
export function digestPrivateFields(
  { secrets, sealedEnv, files, ...request }: TaskRequest,
  seal: Pick<Seal, 'deriveName'>,
): Pick<Definition, 'request' | 'digests'> {
  const comparableFiles = files?.map((file) => ({
    ...file,
    executable: file.executable || undefined,
  }));
  const digests = Object.entries({ secrets, sealedEnv, files: comparableFiles })
    .filter(([, value = {}]) => Object.keys(value).length > 0)
    .map(([field, value]) => [field, digestPrivateValue(value, seal)]);
  return { request, digests: Object.fromEntries(digests) };
}

/** Hashes the parts of a definition that a running instance cannot adopt. */
export function hashTask(definition: Definition): string {
  const { request, digests, pins, restartedBy } = definition;
  const { healthCheck, config, volumes, ports, interpolation } = toComparableSettings(definition);
  // The constraints of the ingress list its hosts. Adding one must not restart Caddy on the others.
  const constraints = request.name === INGRESS_SERVICE ? [] : request.constraints;
  const readinessCheck = getReadinessCheck(definition);
  const parts = {
    request: toComparableRequest({ ...request, constraints, readinessCheck }),
    imageHealthCheck: definition.settings.imageHealthCheck || undefined,
    healthCheck,
    digests,
    containerUser: definition.containerUser,
    imageId: definition.image?.id,
    restartedBy,
    config,
    values: pins.map(({ digest }) => digest),
    // A volume grows while it is used, so its size does not matter.
    volumes: volumes.map((one) => ({ ...one, sizeMiB: undefined })),
    portNames: ports?.map(({ name }) => name),
    interpolation,
    ...toComparableNetworks(definition.settings),
  };
  return hashText(toCanonicalJson(parts));
}

/** Returns the numbers of the versions whose instances the file would not restart. */
export function listVersionsOfTask(service: Service, file: Definition): number[] {
  const taskHash = hashTask(file);
  return [...service.volatile.versions.values()]
    .filter((version) => version.taskHash === taskHash)
    .map(({ number }) => number);
}

export function isSameDefinition(a: Definition, b: Definition): boolean {
  const [first, second] = [a, b].map((one) =>
    toCanonicalJson([toComparableSettings(one), one.request.constraints]),
  );
  return first === second && hashTask(a) === hashTask(b);
}

/** Whether two definitions differ at most in their secrets and restarts. */
export function isSameCode(a: Definition, b: Definition): boolean {
  const restarted = { ...a, restartedBy: b.restartedBy };
  return (
    isSameDefinition(restarted, b) ||
    isSameDefinition(withoutSecrets(restarted, b), withoutSecrets(b, restarted))
  );
}

type Counted = Definition & { readonly count: InstanceCount };

/** Lists the fields that differ. Encrypted fields are listed without values. */
export function listChanges(from: Counted, to: Counted): FieldChange[] {
  if (isSameDefinition(from, to)) return [...compareFields(from.count, to.count, ['count'])];
  const select = ({ count, request, settings }: Counted) => ({
    count,
    ...maskUrisOf(request),
    ...toWrittenWorker(request),
    ...settings,
    // The task has a field of this name too, which would show where a stored version omits it.
    dependsOn: settings.dependsOn,
    readinessCheck: toWrittenReadiness(request),
    interpolation: undefined,
    interpolate: settings.interpolation && true,
    templates: settings.interpolation?.templates.join() || undefined,
  });
  const hidden = [...compareFields(from.digests, to.digests)].map(({ field }) => ({ field }));
  const values = to.pins.flatMap(({ key, version, digest }) => {
    const before = from.pins.find((pin) => pin.key === key);
    return before === undefined || before.digest === digest
      ? []
      : {
          field: isSecret({ key }) ? key : `/config/${key}`,
          from: `version ${before.version}`,
          to: `version ${version}`,
        };
  });
  return [
    ...listImageChange(from, to),
    ...compareFields(select(from), select(to)),
    ...hidden,
    ...values,
  ].slice(0, CHANGES_MAX);
}

/** Returns a change if one tag has named two images. */
export function listImageChange(from: Definition, to: Definition): FieldChange[] {
  if (!from.image || !to.image || from.request.image !== to.request.image) return [];
  return [...compareFields(from.image.id, to.image.id, ['image'])];
}

function* compareFields(from: unknown, to: unknown, path: string[] = []): Generator<FieldChange> {
  if (isMap(from) && isMap(to)) {
    for (const key of Object.keys({ ...from, ...to }))
      yield* compareFields(from[key], to[key], [...path, key]);
    return;
  }
  const [before, after] = [from, to].map(toCanonicalJson);
  if (before === after) return;
  // Escaped before it is cut, because a control character takes six bytes in the record.
  const field = shorten(JSON.stringify(path.join('.')).slice(1, -1), TEXT_MAX);
  yield { field, from: before && shorten(before, TEXT_MAX), to: after && shorten(after, TEXT_MAX) };
}
