/** Fills in `${{ var.NAME }}`, and leaves the other references to the agent. */
import { MesozooError } from '#protocol/core/errors.ts';
import { isPlainWord } from '#protocol/core/shell-script.ts';
import type { FieldPath, TextKind } from '#protocol/services/interpolation/fields.ts';
import {
  formatParts,
  type Part,
  type Placeholder,
  parseText,
  quoteText,
} from '#protocol/services/interpolation/syntax.ts';
import { UNKNOWN_REFERENCE } from '#protocol/services/references.ts';
import { parseEnvFile } from '#runtime/basics/env-file.ts';
import { COMMENT_LINES } from '#runtime/basics/user-text.ts';
import type { Platform } from '../../core/context.ts';
import { type FieldIssue, readText } from '../../tasks/jobs/document.ts';

export interface VariableOptions {
  /** Each is `NAME=VALUE`. */
  readonly var?: readonly string[];
  readonly envFile?: readonly string[];
}

export class Variables {
  /** The entries of the environment files, of which a later one overrides an earlier one. */
  readonly fromFiles: Readonly<Record<string, string | undefined>>;
  readonly issues: FieldIssue[] = [];
  /** The names of the file's secrets, which must not be used as variables. */
  readonly secretNames = new Set<string>();
  private readonly usedNames = new Set<string>();
  private readonly defaults: ReadonlyMap<string, string | null>;
  private readonly fromOptions: ReadonlyMap<string, string>;

  /** Throws BAD_ARGUMENT for an invalid option, or a file that cannot be read. */
  constructor(defaults: Variables['defaults'], options: VariableOptions, env: Platform['env']) {
    this.defaults = defaults;
    this.fromOptions = new Map((options.var ?? []).map(parseAssignment));
    this.fromFiles = Object.create(null);
    for (const path of options.envFile ?? []) {
      const outer = { ...env, ...this.fromFiles };
      Object.assign(this.fromFiles, parseEnvFile(readText(path, COMMENT_LINES), path, outer));
    }
  }

  /** Returns the names of `--var` that the file neither declares nor uses. */
  listUnused(): string[] {
    return [...this.fromOptions.keys()].filter(
      (name) => !this.defaults.has(name) && !this.usedNames.has(name),
    );
  }

  /**
   * With `kind`, the agent reads the result again, so escapes remain, and values get escaped.
   * Without it, the result is final. Records errors in `issues`.
   */
  fill(text: string, kind: TextKind | undefined, path: FieldPath): string {
    const parts = parseText(text).map((part, at, all): Part => {
      if (typeof part === 'string') return part;
      const value = this.getValue(part, kind, path);
      if (value === undefined) return kind ? part : part.source;
      const isPlain = kind !== 'script' || isPlainWord(value, `${all[at - 1]}`, `${all[at + 1]}`);
      return isPlain ? value : quoteText(value);
    });
    return kind ? formatParts(parts) : parts.join('');
  }

  private getValue(placeholder: Placeholder, kind: TextKind | undefined, path: FieldPath) {
    const refuse = (reason: string) =>
      void this.issues.push({ path, message: `${placeholder.source.slice(0, 100)}: ${reason}` });
    if (placeholder.kind === 'text') return placeholder.text;
    if (placeholder.kind === 'unknown') return refuse(UNKNOWN_REFERENCE);
    if (placeholder.kind !== 'var')
      return kind
        ? undefined
        : refuse('only var.NAME works outside command, argv, env, and files with template: true');
    const { name } = placeholder;
    const value = this.fromOptions.get(name) ?? this.fromFiles[name] ?? this.defaults.get(name);
    if (this.secretNames.has(name))
      return refuse(`${name} is a secret, and variables are shown in plans: use secret.${name}`);
    this.usedNames.add(name);
    if (typeof value === 'string') return value;
    const remedy = `pass --var ${name}=VALUE, or set it in an --env-file`;
    return refuse(
      value === null
        ? `the variable is required: ${remedy}`
        : `there is no such variable: add it to variables, ${remedy}`,
    );
  }
}

export function parseAssignment(word: string): [name: string, value: string] {
  const [, name, value] = /^([A-Za-z_]\w*)=(.*)$/s.exec(word) ?? [];
  if (name !== undefined) return [name, value!];
  throw new MesozooError('BAD_ARGUMENT', '--var takes NAME=VALUE, for example TAG=v2');
}
