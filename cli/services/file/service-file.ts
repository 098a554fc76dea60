/**
 * Turns a service file into requests. Nothing of the caller's environment or directory is added
 * unless the file names it, so one file gives one version from any shell.
 */

import { dirname, resolve } from 'node:path';
import { isScalar, parseDocument } from 'yaml';
import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { type FieldPath, getField } from '#protocol/services/interpolation/fields.ts';
import { buildApplicationSchema, fileHeader } from '#protocol/services/service-file.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceSchedulesInput } from '#protocol/services/spec/commands.ts';
import { serviceNamePattern, toFullName, toShortName } from '#protocol/services/spec/names.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { readInput, toInputLabel } from '../../core/bounded-input.ts';
import type { Platform } from '../../core/context.ts';
import type { SourceFields } from '../../sources/fields.ts';
import {
  documentLimit,
  type FieldIssue,
  findLine,
  formatIssue,
  parseFields,
} from '../../tasks/jobs/document.ts';
import { parseWithUnits } from '../../tasks/jobs/field-units.ts';
import { findLiteralReferences, locateRefusal, mayBeCompose } from './issues.ts';
import { readSchedules } from './schedule-reader.ts';
import type { ApplicationScope } from './scope.ts';
import { fillFields, readService } from './service-reader.ts';
import { type VariableOptions, Variables } from './variables.ts';

const ISSUES_MAX = 10;
/** In `[a, ${{ b }}]`, YAML takes the braces for a map. */
const UNQUOTED_REFERENCE = /^[^#"'\n]*[[,{][^#"'\n]*\$\{\{/m;

const applicationSchema = buildApplicationSchema(z.unknown());
/** These fields are checked once their variables are filled in. */
const unfilledSchema = applicationSchema.extend({
  name: z.unknown().optional(),
  source: z.unknown().optional(),
  install: z.unknown().optional(),
  volumes: z.unknown().optional(),
  networks: z.unknown().optional(),
  schedules: z.record(z.string(), z.unknown(), 'expected a map of schedules').optional(),
});

/** Returns the path of the key from which a field was translated. */
type FindOrigin = (path: FieldIssue['path']) => FieldIssue['path'] | undefined;

export class ServiceFile {
  /** The file has `services`. */
  readonly isApplication: boolean;
  /** The `name` beside `services`. */
  readonly application: string | undefined;
  /** Filled by `readServices`. Each begins with the file and the line. */
  readonly warnings: string[] = [];
  /** Set by `readServices`, if the file has any. The names are those in the cluster. */
  schedules: ServiceSchedulesInput | undefined;
  readonly text: string;
  /** Set if the text was generated from a Compose file, so that its lines mean nothing to the user. */
  private readonly findOrigin: FindOrigin | undefined;
  private readonly path: string;
  private readonly variables: Variables;
  /** The services as they are written. `prefix` is the path of each in the file. */
  private readonly entries: { prefix: FieldPath; fields: unknown; isInterpolated: boolean }[];
  /** The top-level fields as they are written. */
  private readonly document: Record<string, unknown>;
  private services: ServiceInput[] = [];

  /** `-` is stdin. Throws BAD_ARGUMENT, naming the file, and the line and field of each error. */
  static async open(path: string, platform: Platform, options: VariableOptions) {
    const text = decodeText(await readInput(platform, path, documentLimit), toInputLabel(path));
    return new ServiceFile(path, text, options, platform.env);
  }

  /** `text` must name local files by absolute paths. */
  static fromTranslation(label: string, text: string, findOrigin: FindOrigin) {
    return new ServiceFile(label, text, {}, {}, findOrigin);
  }

  private constructor(
    path: string,
    text: string,
    options: VariableOptions,
    env: Platform['env'],
    findOrigin?: FindOrigin,
  ) {
    this.findOrigin = findOrigin;
    this.path = path;
    this.text = text;
    const document = this.parse();
    const isMap = typeof document === 'object' && document !== null && !Array.isArray(document);
    const { $schema, variables, ...rest } = (isMap ? document : {}) as Record<string, unknown>;
    this.document = rest;
    this.isApplication = Object.hasOwn(rest, 'services');
    const schema = this.isApplication ? unfilledSchema : fileHeader;
    const { error } = schema.safeParse(isMap ? document : {});
    if (error) throw this.createError(error.issues.flatMap(explainHeaderIssue));
    this.variables = new Variables(this.readDefaults(variables ?? {}), options, env);
    this.application = this.isApplication ? this.readTopLevel('name') : undefined;
    const toEntry = (prefix: FieldPath, fields: unknown, byDefault: boolean) => {
      const isInterpolated = (getField(fields, ['interpolate']) ?? byDefault) === true;
      return { prefix, fields, isInterpolated };
    };
    this.entries = this.isApplication
      ? Object.entries(rest.services!).map(([name, fields]) =>
          toEntry(['services', name], this.addName(name, fields), true),
        )
      : [toEntry([], isMap ? rest : document, variables !== undefined)];
  }

  /** Needs neither the secrets nor the local files, and only the variables in a name. */
  listNames(): string[] {
    return this.entries.map(({ fields, isInterpolated }) => {
      const name = getField(fields, ['name']);
      if (typeof name !== 'string')
        throw this.createError([{ path: ['name'], message: 'expected the name of a service' }]);
      const filled = isInterpolated ? this.variables.fill(name, undefined, ['name']) : name;
      if (this.variables.issues.length > 0) throw this.createError(this.variables.issues);
      return toFullName(this.application, filled);
    });
  }

  /** Secrets come from the environment files, or else from `env`. */
  readServices(env: Platform['env']): ServiceInput[] {
    const { variables } = this;
    // `NAME=@FILE` matches no variable, and its value has another source.
    for (const { fields } of this.entries)
      for (const name of [getField(fields, ['secrets'])].flat())
        if (typeof name === 'string') variables.secretNames.add(name);
    const application = this.readScope();
    const shared = this.readSharedSource();
    this.services = this.entries.map(({ prefix, fields, isInterpolated }) => {
      const addPrefix = ({ path, message }: FieldIssue) => ({
        path: [...prefix, ...path],
        message,
      });
      const service = readService(fields, {
        variables: isInterpolated ? variables : undefined,
        application,
        shared,
        env: { ...env, ...variables.fromFiles },
        resolveLocal: (file) => resolve(dirname(this.path), file),
        createError: (issues) => this.createError(issues.map(addPrefix)),
      });
      if (this.isTranslation) return service;
      for (const issue of findLiteralReferences(service, isInterpolated).take(ISSUES_MAX))
        this.warnings.push(this.format(addPrefix(issue)));
      return service;
    });
    const schedules = this.isApplication
      ? (this.document.schedules as Record<string, unknown>)
      : undefined;
    this.schedules =
      schedules &&
      readSchedules(schedules, {
        // Compose has filled in its own variables, and `${{` is plain text there.
        variables: this.isTranslation ? undefined : variables,
        application: this.application,
        services: Object.keys(this.document.services!),
        onlyWorker: findOnlyWorker(this.document.services!),
        createError: (issues) =>
          this.createError(issues.map((one) => ({ ...one, path: ['schedules', ...one.path] }))),
      });
    const [unused] = variables.listUnused();
    if (unused !== undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `--var ${unused}: ${this.label} has no such variable: add it to variables, or correct the name`,
      );
    return this.services;
  }

  /** Puts the line and the field before a master's message. `name` is the service, if it is known. */
  locate(message: string, name?: string): string {
    const [, schedule, cause] = /^schedules\.([\w.-]+): (.*)$/s.exec(message) ?? [];
    if (schedule !== undefined) {
      const key = toShortName({ name: schedule, application: this.application });
      return this.format({ path: ['schedules', key], message: cause! });
    }
    const [, named = name, rest = message] = /^services\.([\w-]+): (.*)$/s.exec(message) ?? [];
    const at = this.isApplication ? this.services.findIndex((one) => one.name === named) : 0;
    // The message names no service of this file, so we know no line for it.
    if (at < 0) return message;
    const issue = locateRefusal(this.services[at]!, rest);
    const path = [...this.entries[at]!.prefix, ...issue.path];
    return path.length === 0 ? message : this.format({ path, message: issue.message });
  }

  private readScope(): ApplicationScope | undefined {
    const { application: name, document } = this;
    const volumes = this.isApplication ? this.readTopLevel('volumes') : undefined;
    const networks = this.isApplication ? this.readTopLevel('networks') : undefined;
    if (name === undefined) {
      if ((volumes ?? networks) === undefined) return undefined;
      const field = volumes ? 'volumes' : 'networks';
      const message = `only a named application has ${field}: add a name beside services`;
      throw this.createError([{ path: [field], message }]);
    }
    const services = Object.keys(document.services!);
    const tooLong = services.find((one) => !serviceNamePattern.test(toFullName(name, one)));
    if (tooLong === undefined) return { name, services, volumes: volumes ?? {}, networks };
    const message = `the full name ${toFullName(name, tooLong)} has more than 63 characters: shorten one of its parts${this.isTranslation ? ', as with --project-name' : ''}`;
    throw this.createError([{ path: ['services', tooLong], message }]);
  }

  private readSharedSource(): SourceFields {
    if (!this.isApplication) return {};
    const [source, install] = [this.readTopLevel('source'), this.readTopLevel('install')];
    if (install === undefined || source !== undefined) return { source, install };
    const message = 'needs a source beside it, as in "source: ."';
    throw this.createError([{ path: ['install'], message }]);
  }

  /** Returns a field beside `services`, with its variables filled in. */
  private readTopLevel<Field extends keyof typeof applicationSchema.shape>(field: Field) {
    const schema = applicationSchema.partial();
    const filled = fillFields({ [field]: this.document[field] }, this.variables, schema);
    if (this.variables.issues.length > 0) throw this.createError(this.variables.issues);
    const { data, error } = parseWithUnits(filled, schema);
    if (error) throw this.createError(error.issues);
    return data[field];
  }

  private get isTranslation(): boolean {
    return this.findOrigin !== undefined;
  }

  private get label(): string {
    return toInputLabel(this.path);
  }

  private parse(): unknown {
    try {
      const remedy = 'list them under services, or put each service in a file of its own';
      return parseFields(this.text, this.label, remedy);
    } catch (cause) {
      if (!UNQUOTED_REFERENCE.test(this.text)) throw cause;
      const advice = 'inside [ ] or { }, put a text with ${{ … }} in quotes';
      throw new MesozooError('BAD_ARGUMENT', `${(cause as Error).message}\nmesozoo: ${advice}`);
    }
  }

  /**
   * A number keeps its spelling, so that the tag 1.10 does not become 1.1. Null declares a variable
   * without a default, which the user must set.
   */
  private readDefaults(declared: object): Map<string, string | null> {
    const document = Object.keys(declared).length > 0 ? parseDocument(this.text) : undefined;
    const toText = (name: string, value: unknown) => {
      const node = document!.getIn(['variables', name], true);
      return typeof value === 'number' && isScalar(node) ? node.source! : String(value);
    };
    return new Map(
      Object.entries(declared).map(([name, value]) => [
        name,
        value === null ? null : toText(name, value),
      ]),
    );
  }

  private addName(name: string, fields: unknown): object {
    const path = ['services', name];
    if (typeof fields !== 'object' || fields === null || Array.isArray(fields))
      throw this.createError([{ path, message: 'expected the fields of a service' }]);
    if ((getField(fields, ['name']) ?? name) !== name)
      throw this.createError([
        { path: [...path, 'name'], message: 'the key is the name: remove it' },
      ]);
    return { ...fields, name };
  }

  private createError(issues: readonly FieldIssue[]): MesozooError {
    const lines = issues.slice(0, ISSUES_MAX).map((issue) => this.format(issue));
    if (!this.isTranslation && mayBeCompose(this.document))
      lines.push(`if ${this.label} is a Compose file, pass --compose`);
    return new MesozooError('BAD_ARGUMENT', lines.join('\nmesozoo: '));
  }

  private format(issue: FieldIssue): string {
    const path = this.findOrigin?.(issue.path);
    if (path !== undefined) return `${this.label}: ${formatIssue({ ...issue, path })}`;
    if (this.isTranslation)
      return `${this.label}, as "service plan --print" translates it: ${formatIssue(issue)}`;
    return `${this.label}:${findLine(this.text, issue.path)}: ${formatIssue(issue)}`;
  }
}

function explainHeaderIssue(issue: z.core.$ZodIssue): FieldIssue[] {
  if (issue.code !== 'unrecognized_keys') return [issue];
  const message =
    'unknown field: beside services, a file has only name, source, install, volumes, networks, schedules, variables and x-… keys';
  return issue.keys.map((key) => ({ path: [key], message }));
}

function findOnlyWorker(services: object): string | undefined {
  const workers = Object.entries(services).filter(([, fields]) => fields?.functions !== undefined);
  return workers.length === 1 ? workers[0]![0] : undefined;
}
