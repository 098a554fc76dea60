/** The form of a row in the table of Compose's keys, and the schemas that several rows share. */

import { createHash } from 'node:crypto';
import { z } from 'zod';
import { parseSeconds } from '#protocol/core/units.ts';
import type { serviceFields } from '#protocol/services/service-file.ts';
import { toFullName } from '#protocol/services/spec/names.ts';
import { extensionKey } from '#protocol/tasks/job-file.ts';
import type { ParameterKey } from '#protocol/tasks/spec/docker-parameters.ts';

const LABEL_LENGTH_MAX = 63;
const DIGEST_LENGTH = 6;

/** What one key adds to a service. The maps of several fragments are merged, and their lists joined. */
export type Fragment = Partial<z.input<typeof serviceFields>>;

type Definitions<Fields> = Readonly<Record<string, Readonly<Fields> | undefined>>;

/** The output of `docker compose config`, which has checked its types and references. */
export interface Project {
  readonly name: string;
  readonly 'x-domains'?: unknown;
  readonly services: Readonly<Record<string, ComposeService>>;
  readonly networks?: Definitions<{ name?: string; internal?: boolean }>;
  readonly volumes?: Definitions<{ name?: string; external?: boolean }>;
  readonly secrets?: Definitions<{
    name?: string;
    external?: boolean;
    file?: string;
    content?: string;
    environment?: string;
  }>;
  readonly configs?: Project['secrets'];
  /** For each service, what a service file has as `secrets`. Compose has not checked it. */
  readonly 'x-secrets'?: Readonly<Record<string, unknown>>;
  /** Compose does not check it. */
  readonly 'x-schedules'?: unknown;
}

/** The keys that the row of another key reads. */
export interface ComposeService {
  readonly [key: string]: unknown;
  readonly image?: string;
  readonly container_name?: string;
  readonly volumes?: readonly { type: string; source?: string; read_only?: boolean }[];
  readonly links?: readonly string[];
  readonly depends_on?: Definitions<{ condition: string }>;
  readonly scale?: number;
  readonly deploy?: {
    readonly replicas?: number;
    readonly resources?: { readonly limits?: { readonly memory?: string | number } };
  };
}

/** What the translation must know of the machine that has the file. */
export interface LocalFacts {
  readonly hostname: string;
  /** As in `process.arch`. */
  readonly architecture: string;
  /** Those of `listLocalImages` that its engine has. */
  readonly images: ReadonlySet<string>;
  /** Those of `listSecretVariables` that are set. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  /** What `bind: {}` means. Compose 2 leaves out `create_host_path: false`, and Compose 5 `true`. */
  readonly createsHostPathByDefault: boolean;
  /** `docker compose` with the options that select the project. */
  readonly composeCommand: string;
}

export interface RuleContext {
  readonly project: Project;
  readonly local: LocalFacts;
  /** The service's key in the Compose file. */
  readonly name: string;
  readonly service: ComposeService;
  /** `path` is relative to the row's key. Returns an empty fragment. */
  refuse(message: string, ...path: PropertyKey[]): Fragment;
  /** Each message is printed once, followed by the first few of its names. */
  note(message: string, name: string): void;
}

export interface Rule<Value = unknown> {
  /** Accepts only what `translate` honours. */
  readonly schema: z.ZodType<Value>;
  translate(value: Value, context: RuleContext): Fragment | Fragment[];
}

export function defineRule<Value>(
  schema: z.ZodType<Value>,
  translate: Rule<Value>['translate'],
): Rule {
  return { schema, translate };
}

/** A map in which any of these keys may be missing, and all others are refused. */
export function allowKeys<Shape extends z.ZodRawShape>(shape: Shape) {
  return z.preprocess(dropUnsetKeys, z.strictObject(shape).partial());
}

/** Compose prints null for some keys that are not written. */
export function dropUnsetKeys(map: unknown): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(map ?? {}).filter(([key, value]) => value !== null && !extensionKey.test(key)),
  );
}

export function allowValues<const Values extends (string | boolean)[]>(...values: Values) {
  return z.literal(values, `not supported: remove it, or use ${values.join(' or ')}`);
}

export function refuseWith(remedy: string) {
  return z.never(`not supported: ${remedy}`);
}

export const texts = z.array(z.string());
/** Compose prints bytes as text, and cpus as text or as a number, depending on its version. */
export const amount = z.coerce.number();

/** Converts a duration of Go, such as `1m30s`, to seconds. */
export const duration = z
  .string()
  .transform(parseSeconds)
  .pipe(z.number('expected a duration such as 1m30s'));

export function toParameters(key: ParameterKey, ...values: unknown[]): Fragment {
  return { container: { parameters: values.map((value) => ({ key, value: String(value) })) } };
}

/**
 * The name in the cluster, with the application's before it, must be a DNS label. A longer one keeps
 * its start, and ends in a digest. Containers reach the service by its written name anyway.
 */
export function toServiceName(project: Pick<Project, 'name'>, composeName: string): string {
  const name = composeName
    .toLowerCase()
    .replace(/[_.]/g, '-')
    .replace(/^-+|-+$/g, '');
  const room = LABEL_LENGTH_MAX - toFullName(project.name.replaceAll('_', '--'), '').length;
  if (name.length <= room || room <= DIGEST_LENGTH + 1) return name;
  const digest = createHash('sha256').update(name).digest('hex').slice(0, DIGEST_LENGTH);
  return `${name.slice(0, room - DIGEST_LENGTH - 1)}-${digest}`;
}

/** Returns the `name` of a network or volume, unless it is the one that Compose gives by itself. */
export function getWrittenName(
  project: Project,
  kind: 'networks' | 'volumes',
  key: string,
): string | undefined {
  const name = project[kind]?.[key]?.name;
  return name === `${project.name}_${key}` ? undefined : name;
}

export function requireThisHost({ local }: RuleContext): Fragment {
  const because = 'the Compose file uses paths or images of another host';
  return { constraints: [{ attribute: 'hostname', equals: local.hostname, because }] };
}
