/** The fields of a service that say when an instance starts, when it is ready, and whether it restarts. */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { serviceReadinessRequest } from '../../tasks/spec/health.ts';
import { serviceName } from './names.ts';

const condition = z.enum(['started', 'ready', 'completed']);
export type DependencyCondition = z.output<typeof condition>;

const dependency = z.union(
  [
    serviceName,
    z.strictObject({
      service: serviceName,
      condition: condition.describe(
        '`started`: an instance runs or has run. `ready`: an instance is ready. `completed`: all instances have exited with 0',
      ),
    }),
  ],
  { error: 'expected a name, or { service: NAME, condition: started, ready or completed }' },
);

const check = serviceReadinessRequest.shape;
const imageHealthCheck = z
  .strictObject({
    command: check.command.describe("Replaces the image's test, and runs in the image's `SHELL`"),
    argv: check.argv.describe("Replaces the image's test"),
    intervalSeconds: check.intervalSeconds.unwrap(),
    startIntervalSeconds: check.startIntervalSeconds.unwrap(),
    timeoutSeconds: check.timeoutSeconds.unwrap(),
    startPeriodSeconds: check.delaySeconds
      .unwrap()
      .describe('The part of a start that does not count toward `update.deadlineSeconds`'),
    consecutiveFailures: z.int().min(1).max(1_000_000),
  })
  .partial()
  .refine(({ command, argv }) => !(command && argv), 'give command or argv, not both');

export const lifecycleFields = {
  dependsOn: z
    .array(dependency)
    .max(limits.dependenciesPerService)
    .optional()
    .describe(
      'An instance starts only while each of these services meets its condition; a name alone means `ready`',
    ),
  restart: z
    .enum(['always', 'on-failure', 'never'])
    .optional()
    .describe('Whether an instance is restarted when its program exits; default: `always`'),
  maxRestarts: z
    .int()
    .min(1)
    .max(1_000_000)
    .optional()
    .describe('With `restart: on-failure`: how often an instance is restarted; default: no limit'),
  imageHealthCheck: z
    .union([z.literal(false), imageHealthCheck], {
      error: 'expected false, or the settings to override',
    })
    .optional()
    .describe(
      "The image's `HEALTHCHECK` is the readiness check of a service that has no other check. This overrides parts of it, and `false` turns it off",
    ),
};
type LifecycleSpec = z.output<z.ZodObject<typeof lifecycleFields>> &
  Partial<Record<'image' | 'healthCheck' | 'readinessCheck', unknown>>;

/** Defaults are absent, so that writing one changes nothing. */
export interface LifecycleSettings extends Pick<LifecycleSpec, 'maxRestarts' | 'imageHealthCheck'> {
  readonly dependsOn?: string[];
  /** The dependencies with another condition than `ready`. */
  readonly conditions?: readonly { service: string; condition: DependencyCondition }[];
  readonly restart?: 'on-failure' | 'never';
}

export function toLifecycleSettings(spec: LifecycleSpec): LifecycleSettings {
  const { dependsOn, restart, maxRestarts, imageHealthCheck } = spec;
  const conditions = dependsOn
    ?.filter((one) => typeof one !== 'string')
    .filter((one) => one.condition !== 'ready');
  return {
    dependsOn: dependsOn?.map((one) => (typeof one === 'string' ? one : one.service)),
    conditions: conditions?.length ? conditions : undefined,
    restart: restart === 'always' ? undefined : restart,
    maxRestarts,
    imageHealthCheck,
  };
}

export function getCondition({ conditions }: LifecycleSettings, name: string): DependencyCondition {
  return conditions?.find(({ service }) => service === name)?.condition ?? 'ready';
}

export function* findLifecycleErrors(spec: LifecycleSpec) {
  if (spec.maxRestarts !== undefined && spec.restart !== 'on-failure')
    yield { path: ['maxRestarts'], message: 'requires restart: on-failure' };
  if (spec.imageHealthCheck !== undefined && spec.image === undefined)
    yield { path: ['imageHealthCheck'], message: 'only with an image' };
  for (const field of ['healthCheck', 'readinessCheck'] as const)
    if (spec.imageHealthCheck && spec[field] !== undefined)
      yield { path: ['imageHealthCheck'], message: `${field} replaces that check: remove one` };
  const { dependsOn = [], conditions = [] } = toLifecycleSettings(spec);
  for (const { service } of conditions)
    if (dependsOn.indexOf(service) !== dependsOn.lastIndexOf(service))
      yield { path: ['dependsOn'], message: `${service} is listed twice: remove one` };
}
