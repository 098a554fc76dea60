/** Has `docker compose config` read a Compose file, and turns the result into a service file. */

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { stringify } from 'yaml';
import { MesozooError } from '#protocol/core/errors.ts';
import { quoteShellWordIfNeeded } from '#protocol/core/shell-quote.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { readInput } from '../../core/bounded-input.ts';
import type { Platform } from '../../core/context.ts';
import { documentLimit, formatIssue, hintAtNoBreakSpace } from '../../tasks/jobs/document.ts';
import { ServiceFile } from '../file/service-file.ts';
import { parseAssignment, type VariableOptions } from '../file/variables.ts';
import { listLocalImages } from './container-rules.ts';
import type { LocalFacts, Project } from './rule.ts';
import { listSecretVariables } from './storage-rules.ts';
import { checkEnvFile, listEnvFiles, readRegularFile } from './text-files.ts';
import { findComposeKey, toApplicationName, translateProject } from './translate.ts';

/** Compose takes the first that exists. */
const OVERRIDE_NAMES = [
  'compose.override.yml',
  'compose.override.yaml',
  'docker-compose.override.yml',
  'docker-compose.override.yaml',
];
/** Compose repeats it for each use of the variable. Any other wording is printed as it is. */
const UNSET_WARNING = /^.*The \W+(\w+)\W+ variable is not set\. Defaulting to a blank string.*\n/gm;
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;

export interface ComposeOptions extends VariableOptions {
  /** Undefined lets the file's name decide. */
  readonly compose?: boolean;
  readonly projectName?: string;
  readonly profile?: readonly string[];
}

/** All methods throw BAD_ARGUMENT. */
export class ComposeFile {
  /** The file and its override file, for messages. */
  readonly label: string;
  private readonly platform: Platform;
  private readonly env: Platform['env'];
  private readonly paths: readonly string[];
  /** The options of `docker compose`, except for the files. */
  private readonly flags: readonly string[];
  /** The files with the variables of the Compose file itself. */
  private readonly envFiles: readonly string[];
  readonly project: Project;

  /** `-` is stdin. */
  static async open(path: string, platform: Platform, options: ComposeOptions) {
    const input = path === '-' ? await readInput(platform, path, documentLimit) : '';
    return new ComposeFile(path, platform, options, input);
  }

  private constructor(
    path: string,
    platform: Platform,
    options: ComposeOptions,
    input: Uint8Array | string,
  ) {
    const { compose, projectName, profile = [], envFile = [], var: assignments = [] } = options;
    const override = OVERRIDE_NAMES.map((name) => join(dirname(path), name)).find(existsSync);
    this.platform = platform;
    this.env = { ...platform.env, ...Object.fromEntries(assignments.map(parseAssignment)) };
    // An override file applies only if the file's name has marked it as a Compose file. `--compose`
    // reads the named file alone.
    this.paths = compose || override === undefined ? [path] : [path, override];
    this.label = path === '-' ? 'stdin' : this.paths.join(' with ');
    this.flags = [
      ...(projectName === undefined ? [] : ['-p', projectName]),
      ...profile.flatMap((name) => ['--profile', name]),
      ...envFile.flatMap((file) => ['--env-file', file]),
    ];
    this.envFiles = envFile.length > 0 ? envFile : [join(dirname(path), '.env')];
    // A value in another encoding does no harm unless it is used.
    for (const file of this.envFiles) checkEnvFile(file, /\uFFFD/g);
    this.project = { services: {}, ...this.readConfig(this.fileFlags, input) };
  }

  /** Needs no translation, so a file that is refused still names its application. */
  get application(): string {
    return toApplicationName(this.project.name);
  }

  /** `docker compose` with the options that select the project. */
  get command(): string {
    return ['docker', 'compose', ...this.fileFlags, ...this.flags]
      .map(quoteShellWordIfNeeded)
      .join(' ');
  }

  /** Prints the notes. The error names every refused key. */
  translate(): ServiceFile {
    const translation = translateProject(this.project, {
      hostname: hostname(),
      architecture: process.arch,
      images: new Set(listLocalImages(this.project).filter((image) => this.hasImage(image))),
      ...this.probeCompose(listSecretVariables(this.project)),
      composeCommand: this.command,
    });
    const { file, issues, notes } = translation;
    const lines = issues.map((issue) => `${this.label}: ${formatIssue(issue)}`);
    if (lines.length > 0) throw new MesozooError('BAD_ARGUMENT', lines.join('\nmesozoo: '));
    if (this.paths.length > 1) notes.unshift(`${this.paths[1]} applies too`);
    for (const note of notes) this.platform.stderr.write(`mesozoo: note: ${note}\n`);
    const text = stringify(file, { aliasDuplicateObjects: false, lineWidth: 0 });
    return ServiceFile.fromTranslation(this.label, text, (path) =>
      findComposeKey(translation, path),
    );
  }

  /** Returns the lines that a listing command of Docker prints for the project, or undefined if it fails. */
  listInEngine(...args: string[]): string[] | undefined {
    const filter = `label=com.docker.compose.project=${this.project.name}`;
    const { status, stdout } = this.runDocker([...args, '--filter', filter]);
    return status === 0 ? stdout.split('\n').filter(Boolean) : undefined;
  }

  /** Returns the names of all of the engine's volumes; undefined without access to an engine. */
  listEngineVolumes(): string[] | undefined {
    const { status, stdout } = this.runDocker(['volume', 'ls', '--quiet']);
    return status === 0 ? stdout.split('\n').filter(Boolean) : undefined;
  }

  private get fileFlags(): string[] {
    return this.paths.flatMap((path) => ['-f', path]);
  }

  /** Compose then reads stdin as if it were the project's file. */
  private get probeFlags(): string[] {
    return ['--project-directory', dirname(this.paths[0]!), '-f', '-'];
  }

  private runConfig(fileFlags: readonly string[], input: Uint8Array | string, ...more: string[]) {
    const args = ['compose', ...fileFlags, ...this.flags, 'config', '--format', 'json', ...more];
    return this.runDocker(args, input);
  }

  /** Returns the paths of `env_file`. Compose lists them only if it fills in no variables. */
  private findEnvFiles(fileFlags: readonly string[], input: Uint8Array | string): string[] {
    const paths = listEnvFiles(this.runConfig(fileFlags, input, '--no-interpolate').stdout);
    if (!paths.some((path) => path.includes('$'))) return paths;
    const document = { name: 'probe', services: { probe: { image: 'probe' } }, 'x-paths': paths };
    const { stdout } = this.runConfig(this.probeFlags, JSON.stringify(document));
    return tryRead(() => JSON.parse(stdout)['x-paths']) ?? paths;
  }

  private readConfig(fileFlags: readonly string[], input: Uint8Array | string) {
    const { status, stdout, stderr, error } = this.runConfig(fileFlags, input);
    if (status !== 0 || /\\(r|ufffd)/.test(stdout)) {
      const isDamaged = status !== 0 || stdout.includes('\\ufffd');
      for (const file of [...this.envFiles, ...this.findEnvFiles(fileFlags, input)])
        checkEnvFile(file, isDamaged ? undefined : /\uFFFD/g);
    }
    if (status !== 0) {
      const [text] = this.paths.map((path) => decodeText(readRegularFile(path), path));
      const reason =
        this.runDocker(['compose', 'version']).status === 0
          ? `Compose cannot read it: ${error?.message ?? stderr.trim()}${hintAtNoBreakSpace(text!)}`
          : 'a Compose file needs "docker compose" on this machine: install Compose 2 or later';
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${this.label}: ${reason}\nmesozoo: if it is a service file of mesozoo, pass --no-compose`,
      );
    }
    // Go escapes the replacement of an invalid byte, but not a U+FFFD that is written in a file.
    const damaged = /^\s*(?:"([^"\\]*)": )?"(?:[^\\\n]|\\.)*?\\ufffd/m.exec(stdout);
    if (damaged !== null)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${this.label}: ${damaged[1] ?? 'a value'} comes from an environment file that is not UTF-8 text; save it as UTF-8`,
      );
    this.platform.stderr.write(stderr.replace(UNSET_WARNING, ''));
    const unset = [...new Set(stderr.matchAll(UNSET_WARNING).map(([, name]) => name!))].sort();
    if (unset.length > 0)
      this.platform.stderr.write(
        `mesozoo: warning: not set, so Compose takes them as empty: ${unset.join(', ')}\n`,
      );
    // The output is a Compose file again, in which a dollar is written twice.
    return JSON.parse(stdout.replaceAll('$$', '$'));
  }

  /**
   * Has Compose read a document of ours. That gives the variables as it finds them, also in `.env`,
   * and shows how it prints a bind mount, which its version does not tell: some builds have none.
   */
  private probeCompose(
    names: readonly string[],
  ): Pick<LocalFacts, 'variables' | 'createsHostPathByDefault'> {
    const document = {
      name: this.project.name,
      services: { probe: { image: 'probe', volumes: ['/probe:/probe'] } },
      // The name comes back empty if the variable is not set.
      'x-entries': names.map((name) => [`\${${name}+${name}}`, `\${${name}-}`]),
    };
    const { services, 'x-entries': entries } = this.readConfig(
      this.probeFlags,
      JSON.stringify(document),
    );
    return {
      // Compose prints an empty list as null. Ours is empty if no secret or config of the project
      // comes from a variable.
      variables: Object.fromEntries(entries ?? []),
      // Our mount has the short syntax, for which `create_host_path` is true. Compose 2 prints that
      // and omits false, while Compose 5 omits true. So if it is missing here, missing means true.
      createsHostPathByDefault: !services.probe.volumes[0].bind.create_host_path,
    };
  }

  private hasImage(image: string): boolean {
    if (this.runDocker(['image', 'inspect', '--', image]).status === 0) return true;
    const { status, stderr } = this.runDocker(['version']);
    if (status === 0) return false;
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${this.label}: cannot look for the image ${image}: ${stderr.trim()}\nmesozoo: build it with "docker compose build" on a host of the cluster, and apply the file there`,
    );
  }

  private runDocker(args: readonly string[], input: Uint8Array | string = '') {
    return spawnSync('docker', args, {
      env: this.env,
      input,
      encoding: 'utf8',
      maxBuffer: OUTPUT_BYTES_MAX,
    });
  }
}
