/**
 * Translates the output of `docker compose config` into a service file
 * (docs/design/services.md#compose-files). A key is honoured by a row of `rules`, listed in
 * `ignoredKeys`, or else refused.
 */
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import { isMap } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { editDistance } from '#protocol/core/suggest.ts';
import { getField } from '#protocol/services/interpolation/fields.ts';
import { OPENING } from '#protocol/services/interpolation/syntax.ts';
import { serviceFields } from '#protocol/services/service-file.ts';
import { KEEP_CONTAINER_LABEL } from '#protocol/services/spec/kept-container.ts';
import { extensionKey } from '#protocol/tasks/job-file.ts';
import type { FieldIssue } from '../../tasks/jobs/document.ts';
import { NoteSummary } from '../file/notes.ts';
import { containerRules } from './container-rules.ts';
import { addDomains, DOMAINS_KEY } from './domains.ts';
import { dropIgnoredKeys } from './ignored-keys.ts';
import { buildDefaults, lifecycleRules } from './lifecycle-rules.ts';
import { networkRules } from './network-rules.ts';
import {
  allowKeys,
  allowValues,
  dropUnsetKeys,
  type Fragment,
  getWrittenName,
  type LocalFacts,
  type Project,
  type Rule,
  type RuleContext,
  refuseWith,
  toParameters,
  toServiceName,
} from './rule.ts';
import { storageRules, toVolumeName } from './storage-rules.ts';

/** Rows apply in this order, so a later one overrides a value, and appends to a list. */
export const rules: Readonly<Record<string, Rule>> = {
  ...containerRules,
  ...networkRules,
  ...storageRules,
  ...lifecycleRules,
};

const SCHEDULES_KEY = 'x-schedules';
const OWN_KEYS = [SCHEDULES_KEY, DOMAINS_KEY, 'x-secrets'];
const UNSUPPORTED = 'not supported: remove it';
/** Several keys may ask for the same entry of these lists. */
const SET_FIELDS = ['constraints', 'files', 'namedSecrets'];

const fragmentSchema = serviceFields.partial();
const definitions = (shape: z.ZodRawShape) =>
  z.record(z.string(), allowKeys({ name: z.string(), ...shape }));
const contents = { file: z.string(), content: z.string(), environment: z.string() };
const projectSchema = allowKeys({
  name: z.string(),
  services: z.unknown(),
  networks: definitions({
    driver: allowValues('bridge'),
    internal: z.boolean(),
    enable_ipv4: allowValues(true),
    enable_ipv6: allowValues(false),
    // Any container can be attached to a bridge.
    attachable: z.boolean(),
    ipam: allowKeys({ driver: allowValues('default') }),
    external: z.literal(false, 'not supported: applications share no network, so publish a port'),
  }),
  volumes: definitions({
    driver: allowValues('local'),
    external: z.boolean(),
    driver_opts: refuseWith('mount a directory of the host instead'),
  }),
  secrets: definitions({ ...contents, external: z.boolean() }),
  configs: definitions({
    ...contents,
    external: z.literal(false, 'not supported: give file or environment'),
  }),
});

interface Findings {
  /** What is refused, by its path in the Compose file. */
  readonly issues: FieldIssue[];
  /** Where the result differs from what a user of Compose expects. */
  readonly notes: string[];
  /** What each key of a service has added, in the order of `rules`. */
  readonly origins: { name: string; key: string; fragment: Fragment }[];
}

export interface Translation extends Findings {
  /** Incomplete if there are issues. */
  readonly file: {
    name: string;
    networks: object;
    volumes?: object;
    services: Record<string, Fragment>;
    schedules?: unknown;
  };
}

/** Throws like `toApplicationName`. */
export function translateProject(written: Project, local: LocalFacts): Translation {
  const summary = new NoteSummary();
  const note = summary.add.bind(summary);
  const project = dropIgnoredKeys(written, note);
  const findings: Findings = { issues: findProjectIssues(project, note), notes: [], origins: [] };
  const name = toApplicationName(project.name);
  if (name !== project.name)
    findings.notes.push(`the project ${project.name} is the application ${name}`);
  const services = new Map<string, Fragment>();
  for (const key of Object.keys(project.services)) {
    const ownName = toServiceName(project, key);
    if (ownName !== toServiceName({ name: '' }, key))
      note('shortened, because a full name has at most 63 characters', `${key} to ${ownName}`);
    if (services.has(ownName))
      findings.issues.push({
        path: ['services', key],
        message: `two services would be named ${ownName}: rename one`,
      });
    services.set(ownName, translateService({ project, name: key, local, note }, findings));
  }
  findings.issues.push(...addDomains(project, services));
  findings.notes.push(...summary.list().map((one) => `${one.note}: ${one.names}`));
  // With a network, even an unused one, all services run on one agent.
  const { networks = { default: {} }, volumes = {} } = project;
  const ownVolumes = Object.keys(volumes).filter((key) => !volumes[key]?.external);
  const file = {
    name,
    networks: Object.fromEntries(
      Object.entries(networks).map(([key, one]) => [key, one?.internal ? { internal: true } : {}]),
    ),
    ...(ownVolumes.length > 0 && {
      volumes: Object.fromEntries(ownVolumes.map((key) => [toVolumeName(project, key), {}])),
    }),
    services: Object.fromEntries(services),
    schedules: translateSchedules(project),
  };
  return { file, ...findings };
}

/** Returns the path of the Compose key that gave a field of the service file its value, if one did. */
export function findComposeKey(
  { file, origins }: Translation,
  path: FieldIssue['path'],
): string[] | undefined {
  const [section, service, ...field] = path;
  if (section === 'schedules') return [SCHEDULES_KEY, ...path.slice(1).map(String)];
  if (section !== 'services' || field.length === 0) return undefined;
  const own = origins.filter(({ name }) => toServiceName(file, name) === service);
  const getValueAfter = (count: number) =>
    getField(mergeFragments(own.slice(0, count).map(({ fragment }) => fragment)), field);
  const origin = own.findLast(
    (_, index) => !isDeepStrictEqual(getValueAfter(index), getValueAfter(index + 1)),
  );
  return origin && ['services', origin.name, origin.key];
}

/**
 * Two projects must never share an application and its volumes, so `a_b` becomes `a--b` and not
 * `a-b`. Throws BAD_ARGUMENT for a name that would still be ambiguous.
 */
export function toApplicationName(project: string): string {
  if (!/[-_]([-_]|$)/.test(project)) return project.replaceAll('_', '--');
  throw new MesozooError(
    'BAD_ARGUMENT',
    `the project name ${project} has a "-" or "_" at its end or beside another: choose one with --project-name`,
  );
}

/** The schedules are written as in a service file, whose reader checks them. Only names differ. */
function translateSchedules(project: Project): unknown {
  const written = project[SCHEDULES_KEY];
  if (!isMap(written)) return written ?? undefined;
  const translate = (fields: unknown) =>
    isMap(fields) && typeof fields.service === 'string'
      ? { ...fields, service: toServiceName(project, fields.service) }
      : fields;
  return Object.fromEntries(Object.entries(written).map(([name, one]) => [name, translate(one)]));
}

function findProjectIssues(project: Project, note: RuleContext['note']): FieldIssue[] {
  const issues = listIssues(projectSchema.safeParse(project).error);
  for (const kind of ['networks', 'volumes'] as const) {
    const own = Object.entries(project[kind] ?? {}).filter(
      ([, one]) => !dropUnsetKeys(one).external,
    );
    for (const [key] of own) {
      const name = getWrittenName(project, kind, key);
      if (name === undefined) continue;
      note(`other applications do not share these ${kind}, even under the same name`, name);
      const isTaken = own.some(
        ([other, one]) =>
          other !== key &&
          (one?.name === name || (kind === 'volumes' && toVolumeName(project, other) === name)),
      );
      if (isTaken)
        issues.push({
          path: [kind, key, 'name'],
          message: `two ${kind} would be named ${name}: rename one`,
        });
    }
  }
  // Only a note: such a key may hold a YAML anchor, and Compose accepts it.
  for (const key of Object.keys(project).filter((one) => extensionKey.test(one))) {
    const meant = OWN_KEYS.find((own) => own !== key && editDistance(own, key.toLowerCase()) <= 1);
    if (meant !== undefined) note(`ignored, unlike ${meant}`, key);
  }
  const variables = z.record(z.string(), z.unknown(), 'expected a list for each service').nullish();
  const { data, error } = variables.safeParse(project['x-secrets']);
  if (error) issues.push({ path: ['x-secrets'], message: error.issues[0]!.message });
  // The service may belong to a profile that is not enabled.
  for (const name of Object.keys(data ?? {}).filter((one) => !Object.hasOwn(project.services, one)))
    note('ignored in x-secrets, because no such service is enabled', name);
  if (Object.keys(project.services).length === 0)
    issues.push({ path: ['services'], message: 'none is enabled: add one, or pass --profile' });
  return issues;
}

function translateService(
  context: Omit<RuleContext, 'service' | 'refuse'>,
  { issues, origins }: Findings,
): Fragment {
  const { project, name } = context;
  const service: Record<string, unknown> = {
    ...dropUnsetKeys(project.services[name]),
    // It is written at the top level, because Compose's JSON leaves out a service's `x-` keys.
    'x-secrets': project['x-secrets']?.[name] ?? undefined,
  };
  for (const key of Object.keys(service).filter((one) => !Object.hasOwn(rules, one)))
    issues.push({ path: ['services', name, key], message: UNSUPPORTED });
  const fragments = Object.entries(rules).flatMap(([key, rule]) => {
    if (service[key] === undefined) return [];
    const refuse: RuleContext['refuse'] = (message, ...path) => {
      issues.push({ path: ['services', name, key, ...path], message });
      return {};
    };
    const fragment = applyRule(rule, service[key], { ...context, service, refuse });
    origins.push({ name, key, fragment });
    return fragment;
  });
  const written = mergeFragments([...fragments, toParameters('label', KEEP_CONTAINER_LABEL)]);
  // The first entry only puts the written fields first.
  const result = { ...written, ...mergeFragments([buildDefaults(written), written]) };
  // To Compose, `${{` is plain text. A service file would take it for a reference.
  return JSON.stringify(result).includes(OPENING) ? { ...result, interpolate: false } : result;
}

function applyRule(rule: Rule, value: unknown, context: RuleContext): Fragment {
  const { data, error } = rule.schema.safeParse(value);
  for (const { path, message } of listIssues(error)) context.refuse(message, ...path);
  if (error) return {};
  const fragment = mergeFragments([rule.translate(data, context)].flat());
  // A value that a service cannot have is reported under the key that the user wrote.
  for (const { path, message } of listIssues(fragmentSchema.safeParse(fragment).error))
    context.refuse(
      path[1] === 'parameters' && path[3] === 'value'
        ? `not supported: expected ${message}`
        : `this value is not supported (${path.join('.')}: ${message})`,
    );
  return fragment;
}

function listIssues(error: z.ZodError | undefined): FieldIssue[] {
  return (error?.issues ?? []).flatMap((issue): FieldIssue[] =>
    issue.code === 'unrecognized_keys'
      ? issue.keys.map((key) => ({ path: [...issue.path, key], message: UNSUPPORTED }))
      : [issue],
  );
}

function mergeFragments(fragments: readonly Fragment[]): Fragment {
  return fragments.reduce((merged, next) => merge(merged, next) as Fragment, {});
}

function merge(earlier: unknown, later: unknown, field = ''): unknown {
  if (typeof earlier !== 'object' || typeof later !== 'object') return later ?? earlier;
  if (Array.isArray(earlier) && Array.isArray(later)) {
    const isNew = (entry: unknown) => !earlier.some((one) => isDeepStrictEqual(one, entry));
    return [...earlier, ...(SET_FIELDS.includes(field) ? later.filter(isNew) : later)];
  }
  const merged = new Map(Object.entries(earlier!));
  for (const [key, value] of Object.entries(later!))
    merged.set(key, merge(merged.get(key), value, key));
  return Object.fromEntries(merged);
}
