/** Checks the references `${{ … }}` of a service, and lists what they need. */

import { limits } from '../core/limits.ts';
import { countPorts, getNetwork } from '../tasks/spec/container-request.ts';
import { listSecretVariables } from '../tasks/spec/named-secrets.ts';
import { configKey } from './config-api.ts';
import { type FieldPath, getTextKind, listStrings } from './interpolation/fields.ts';
import { explainUnsafe, listContexts } from './interpolation/shell.ts';
import {
  listPlaceholders,
  type Placeholder,
  parseText,
  toLinkName,
} from './interpolation/syntax.ts';
import { requestPorts } from './network-spec.ts';
import type { ServiceSpec } from './service-spec.ts';
import { isOnlyInternal } from './spec/networks.ts';

/** What the master must know in order to launch a version with `interpolate`. */
export interface Interpolation {
  /** The paths of the files with `template`. */
  readonly templates: readonly string[];
  /** The ports of services that it refers to, as `db` or `db.sql`. */
  readonly links: readonly string[];
  readonly configKeys: readonly string[];
}

export const UNKNOWN_REFERENCE =
  'expected var.NAME, port.NAME, hostPort.NAME, index, address, config.KEY, secret.NAME or service.NAME[.PORT].address|host|port; write $${{ for the text ${{';

/** Yields each placeholder of the fields that the agent fills in. */
export function* listReferences(
  spec: Partial<ServiceSpec>,
): Generator<{ path: FieldPath; placeholder: Placeholder; unsafe?: string }> {
  for (const { path, text } of listStrings(spec)) {
    const kind = getTextKind(spec, path);
    // This field takes only variables, which the command line fills in before it sends the service.
    if (kind === undefined) continue;
    const parts = parseText(text);
    const contexts = kind === 'script' && parts.length > 1 ? listContexts(parts) : [];
    for (const [at, placeholder] of listPlaceholders(parts).entries())
      yield { path, placeholder, unsafe: contexts[at] && explainUnsafe(placeholder, contexts[at]) };
  }
}

export function describeInterpolation(spec: ServiceSpec): Interpolation | undefined {
  if (!spec.interpolate) return undefined;
  const links = new Set<string>();
  const configKeys = new Set<string>();
  for (const { placeholder } of listReferences(spec)) {
    if (placeholder.kind === 'service') links.add(toLinkName(placeholder));
    if (placeholder.kind === 'config') configKeys.add(placeholder.name);
  }
  return {
    templates: (spec.files ?? []).filter(({ template }) => template).map(({ path }) => path),
    links: [...links].sort(),
    configKeys: [...configKeys].sort(),
  };
}

export function* findReferenceErrors(
  spec: ServiceSpec,
): Generator<{ path: (string | number)[]; message: string }> {
  for (const [index, { template, dataBase64 }] of (spec.files ?? []).entries()) {
    const path = ['files', index, 'template'];
    if (template && !spec.interpolate) yield { path, message: 'requires interpolate: true' };
    if (template && dataBase64 !== undefined)
      yield { path, message: 'a template must be UTF-8 text: give it as data' };
  }
  if (!spec.interpolate) return;
  const task = { ...spec, ...requestPorts(spec) };
  let count = 0;
  for (const { path, placeholder, unsafe } of listReferences(spec)) {
    const isLarge = placeholder.kind === 'config' || placeholder.kind === 'secret';
    const error =
      isLarge && ++count > limits.valueReferencesPerService
        ? `a service can have ${limits.valueReferencesPerService} references to keys and secrets: use fewer`
        : (explainInvalid(task, placeholder) ?? unsafe);
    if (error === undefined) continue;
    yield { path: [...path], message: `${placeholder.source.slice(0, 100)}: ${error}` };
    return;
  }
}

/** Returns the n of `$PORTn` for a port's name or number, or -1. */
export function findPortIndex(names: readonly (string | undefined)[], name: string): number {
  return /^\d+$/.test(name) ? Number(name) : names.indexOf(name);
}

function explainInvalid(spec: ServiceSpec, reference: Placeholder): string | undefined {
  switch (reference.kind) {
    case 'unknown':
      return UNKNOWN_REFERENCE;
    case 'var':
      return 'only "mesozoo service apply" fills in variables: send the value';
    case 'secret':
      return Object.hasOwn(spec.secrets ?? {}, reference.name) ||
        listSecretVariables(spec).includes(reference.name)
        ? undefined
        : `the service has no such secret: add ${reference.name} to secrets`;
    case 'config':
      return configKey.safeParse(reference.name).data === reference.name
        ? undefined
        : 'expected a key such as web/greeting';
    case 'port':
    case 'hostPort':
      return explainInvalidPort(spec, reference.name);
    case 'service':
    case 'address':
      if (isOnlyInternal(spec))
        return "an internal network has no route to this address: use a service's name, such as db:5432";
      return getNetwork(spec) === 'none'
        ? 'no address works without a network: change container.network'
        : undefined;
    default:
      return undefined;
  }
}

function explainInvalidPort(spec: ServiceSpec, name: string): string | undefined {
  const names = (spec.ports ?? []).map((port) => port.name);
  const index = findPortIndex(names, name);
  if (index < 0 || index >= countPorts(spec))
    return `the service has no such port: ${names.length > 0 ? `use ${names.join(', ')}` : 'add it to ports'}`;
  const network = getNetwork(spec);
  const isPublished = index < (spec.container?.publish?.length ?? 0);
  return network === 'host' || isPublished
    ? undefined
    : `on the network ${network}, this port does not reach the container: give it a containerPort, or use the network host`;
}
