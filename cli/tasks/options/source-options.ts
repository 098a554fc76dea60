/** The options that send a directory, and bring results back (docs/tasks/sources.md). */
import { normalize, resolve } from 'node:path';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { resolveSource, type SourceFields } from '../../sources/fields.ts';

export interface SourceOptions {
  readonly source?: string;
  readonly install?: string;
  readonly installInput?: string[];
}

export function addSourceOptions(command: Command): Command {
  return command
    .option(
      '--source <dir>',
      'send this directory, without what git ignores, and start in a copy of it on any agent',
      parseText,
    )
    .option(
      '--install <command>',
      "install the source's dependencies, once on each host: 'npm ci', 'uv sync'",
      parseText,
    )
    .option(
      '--install-input <path>',
      'a file that --install needs (repeatable; default: the manifests and lock files)',
      (path, before: string[] = []) => [...before, parseText(path)],
    );
}

export function addGetOption(command: Command): Command {
  return command.addOption(
    new Option('--get <path>', 'copy a file or directory back when the task ends (repeatable)')
      .argParser((path, before: string[] = []) => [...new Set([...before, parseResultPath(path)])])
      .conflicts('detach'),
  );
}

/** Throws BAD_ARGUMENT. */
export function buildSourceFields(options: SourceOptions): SourceFields {
  const { source, install: command, installInput: inputs } = options;
  if (inputs !== undefined && command === undefined)
    throw new MesozooError('BAD_ARGUMENT', '--install-input needs --install');
  return {
    ...(source !== undefined && { source: resolveSource(source, (path) => resolve(path)) }),
    ...(command !== undefined && { install: inputs ? { command, inputs } : command }),
  };
}

/** An unset variable in a script must not select the current directory. */
function parseText(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('It is empty.');
  return text;
}

function parseResultPath(text: string): string {
  const path = normalize(parseText(text)).replace(/(?<=.)\/$/, '');
  if (/^(\/|\.\.?(\/|$))/.test(path))
    throw new InvalidArgumentError(
      "Expected a path below the task's working directory, such as out.",
    );
  return path;
}
