/** The options of `submit` for input files, volumes, output files and artifacts. */
import { type Command, InvalidArgumentError } from 'commander';
import { isPattern, PATTERNS_EXPECTED } from '#protocol/tasks/spec/file-patterns.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { collectList } from '../../core/arguments.ts';
import type { Platform } from '../../core/context.ts';
import { collectUris } from './uri-option.ts';

type Volumes = NonNullable<SubmitInput['volumes']>;

export interface FileOptions {
  readonly uri?: SubmitInput['uris'];
  readonly output?: string;
  readonly error?: string;
  readonly append?: boolean;
  readonly artifact?: string[];
  readonly volume?: Volumes;
}

/** The command must also have `--env`, to which `-e NAME=VALUE` is forwarded. */
export function addFileOptions(command: Command, env: Platform['env']): void {
  command
    .option(
      '--uri <uri>',
      'fetch into the sandbox and start there: URI[,as=NAME][,sha256=SUM][,executable][,no-extract][,cache] (repeatable)',
      collectUris,
    )
    .option(
      '-o, --output <file>',
      'write stdout and stderr to a file, such as out/%a.txt (%j number, %a index, %x name)',
      parseFilePattern,
    )
    .option('--error <file>', 'write stderr to a separate file', parseFilePattern)
    .option('-e <file>', 'same as --error, as in sbatch; -e NAME=VALUE is the same as --env')
    .option('--append', 'append to the output files instead of truncating them')
    .option(
      '--artifact <file>',
      'a file or directory that the task produces for its dependents (repeatable)',
      collectList,
    )
    .option(
      '--volume <volume>',
      'attach a volume, as NAME[:PATH]; its path is in $MESOZOO_VOLUME_NAME (repeatable)',
      collectVolumes,
    )
    .on('option:e', (text: string) => {
      // `-e logs/rate=0.1.err` names a file, whereas `-e HOME` exports that variable.
      const isVariable = /^[^/]*=/.test(text) || (/^[A-Z][A-Z0-9_]*$/.test(text) && text in env);
      const target = isVariable ? 'env' : 'error';
      (command as Command & NodeJS.EventEmitter).emit(`option:${target}`, text);
    });
}

export function buildFileFields(
  options: FileOptions,
): Pick<SubmitInput, 'output' | 'artifacts' | 'uris' | 'volumes'> {
  const { output: stdout, error: stderr, append, artifact: artifacts, uri: uris } = options;
  return {
    ...((stdout ?? stderr ?? append) !== undefined && { output: { stdout, stderr, append } }),
    ...(uris !== undefined && { uris }),
    ...(artifacts !== undefined && { artifacts }),
    ...(options.volume !== undefined && { volumes: options.volume }),
  };
}

function collectVolumes(text: string, previous: Volumes = []): Volumes {
  const [name = '', path, ...more] = text.split(':');
  if (/^[.~]|\//.test(name))
    throw new InvalidArgumentError(
      'Expected the name of a volume. To mount a directory, use --mount.',
    );
  if (more.length > 0) throw new InvalidArgumentError('Expected NAME or NAME:PATH.');
  return [...previous, { name, ...(path !== undefined && { path }) }];
}

function parseFilePattern(text: string): string {
  if (!isPattern(text)) throw new InvalidArgumentError(`Expected ${PATTERNS_EXPECTED}.`);
  return text;
}
