/** Finds the field and the advice for what is wrong with a service of a file. */
import type { z } from 'zod';
import { didYouMean } from '#protocol/core/suggest.ts';
import { getTextKind, listStrings } from '#protocol/services/interpolation/fields.ts';
import {
  listPlaceholders,
  OPENING,
  parseText,
  toLinkName,
} from '#protocol/services/interpolation/syntax.ts';
import { listReferences } from '#protocol/services/references.ts';
import { serviceFields } from '#protocol/services/service-file.ts';
import type { ServiceInput, ServiceSpec } from '#protocol/services/service-spec.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { type FieldIssue, listFields } from '../../tasks/jobs/document.ts';

/** Advice for the fields that users know from tasks, or from other systems. */
const remedies = new Map(
  Object.entries({
    array: 'use count; each instance has its index in $MESOZOO_INSTANCE',
    artifacts: 'keep files in volumes',
    gang: 'use count',
    idempotencyKey: 'remove it, because the same file again changes nothing',
    replicas: 'use count',
    requeue: 'remove it, because lost instances are always restarted',
    retry: 'use restart',
    tasks: 'run a job file with "mesozoo submit -f"',
    build: 'build the image first, and name it in image',
    depends_on: 'use dependsOn',
    env_file: 'pass --env-file, and name its entries in env as ${{ var.NAME }}, or in secrets',
    environment: 'use env, as a map',
    healthcheck: 'use healthCheck or readinessCheck',
    stop_grace_period: 'use killGraceSeconds',
    stop_signal: 'use killSignal',
  }),
);

/** Advice for a field that has another form in Compose. `*` stands for any index. */
const formRemedies = new Map(
  Object.entries({
    beforeDeploy: 'write { command: … }',
    command: 'give a list of arguments as argv',
    dependsOn: 'list the names, or entries like { service: migrate, condition: completed }',
    listen: 'give each of several ports its own listen, in ports',
    'ports.*': 'write { name: http, listen: 8080, containerPort: 80 }',
    'volumes.*':
      'write { name: data, path: /data, sizeMiB: 1024 }, or mount a directory of the host with container.mounts',
  }),
);

/** Common fields of a service that Compose does not have. */
const OWN_FIELD = /^(argv|count|env|files|listen|resources)$|[A-Z]/;
const SHELL_VARIABLE = /\$\{?(PORT\d+|MESOZOO_INSTANCE)\b\}?/;

/** Gives each unknown field an issue of its own, so that each has its line. */
export function explainIssue(issue: z.core.$ZodIssue): FieldIssue[] {
  const { path } = issue;
  if (issue.code === 'invalid_type' && path.length === 0)
    return [{ path, message: 'expected the fields of a service, at least name and command' }];
  const remedy = formRemedies.get(path.join('.').replace(/\d+$/, '*'));
  // A number or a truth value needs only quotes, or none.
  const isScalar = /received (number|boolean)|expected number, received string/.test(issue.message);
  if (issue.code === 'invalid_type' && remedy && !isScalar)
    return [{ path, message: `${issue.message}: ${remedy}` }];
  if (issue.code !== 'unrecognized_keys') return [issue];
  // Some of our schemas name the intended key themselves.
  if (!issue.message.startsWith('Unrecognized'))
    return [{ path: [...path, ...issue.keys], message: issue.message }];
  return issue.keys.map((key) => ({ path: [...path, key], message: explainUnknown(path, key) }));
}

/** Decides only whether an error mentions `--compose`. */
export function mayBeCompose({ services }: { services?: unknown }): boolean {
  const keys = Object.values(services ?? {}).flatMap((service) => Object.keys(service ?? {}));
  return (
    (keys.includes('image') || keys.includes('build')) && !keys.some((key) => OWN_FIELD.test(key))
  );
}

/** Finds the field to which a master's refusal of the service refers. */
export function locateRefusal(service: ServiceInput, message: string): FieldIssue {
  const [, head = '', rest = message] = /^([\w.-]+): (.*)$/s.exec(message) ?? [];
  const path = head.split('.');
  if (Object.hasOwn(serviceFields.shape, path[0]!)) return { path, message: rest };
  const words = message.split(/[\s:,"]+/);
  for (const { path, placeholder } of service.interpolate
    ? listReferences(service as ServiceSpec)
    : []) {
    if (placeholder.kind === 'service' && head === `service.${toLinkName(placeholder)}`)
      return { path, message: `${placeholder.source}: ${rest}` };
    if (
      placeholder.kind === 'config' &&
      message.includes('key') &&
      words.includes(placeholder.name)
    )
      return { path, message };
  }
  const key = service.config?.findIndex((one) => words.includes(one.key)) ?? -1;
  if (key >= 0 && message.includes('key')) return { path: ['config', key], message };
  const volume = service.volumes?.findIndex(({ name }) => words.includes(name)) ?? -1;
  if (volume >= 0 && message.includes('volume')) return { path: ['volumes', volume], message };
  return { path: [], message };
}

/** Finds the texts that look like references, but that the program would receive as they are. */
export function* findLiteralReferences(
  service: ServiceInput,
  isInterpolated: boolean,
): Generator<FieldIssue> {
  const { command, argv, env, files = [] } = service;
  for (const [index, { data = '', template }] of files.entries())
    if (
      isInterpolated &&
      !template &&
      listPlaceholders(parseText(data)).some(({ kind }) => kind !== 'unknown')
    )
      yield {
        path: ['files', index],
        message: 'its references stay as they are: set template: true',
      };
  for (const { path, text } of listStrings({ command, argv, env })) {
    const variable = getTextKind(service, path) === 'text' && SHELL_VARIABLE.exec(text);
    const enable = isInterpolated ? '' : ', and set interpolate: true';
    if (variable) {
      const reference = variable[1]!.replace('PORT', 'port.').replace('MESOZOO_INSTANCE', 'index');
      const message = `${variable[0]} stays as it is, because no shell reads it: write \${{ ${reference} }}${enable}`;
      yield { path, message };
    } else if (!isInterpolated && text.includes(OPENING))
      yield {
        path,
        message: `${OPENING} … }} stays as it is: to fill it in, set interpolate: true`,
      };
  }
}

function explainUnknown(parent: FieldIssue['path'], key: string): string {
  if (parent.length === 0 && Object.hasOwn(submitRequest.shape, key))
    return `only tasks have this field: ${remedies.get(key) ?? 'remove it'}`;
  if (parent.length === 0 && remedies.has(key)) return `unknown field: ${remedies.get(key)}`;
  return `unknown field.${didYouMean(key, listFields(serviceFields, parent))}`;
}
