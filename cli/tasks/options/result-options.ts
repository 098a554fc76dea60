/** The options of `submit` that say which files a task gets, and where its results go. */
import { type Command, InvalidArgumentError } from 'commander';
import { isPattern, PATTERNS_EXPECTED } from '../../../protocol/tasks/spec/file-patterns.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import { list } from '../../core/arguments.ts';
import type { Surroundings } from '../../core/context.ts';
import { uriValue } from './uri-option.ts';

type Volumes = NonNullable<SubmitInput['volumes']>;

export interface ResultOptions {
  readonly uri?: SubmitInput['uris'];
  readonly output?: string;
  readonly error?: string;
  readonly append?: boolean;
  readonly makes?: string[];
  readonly volume?: Volumes;
}

/** The command has `--env`. */
export function addResultOptions(command: Command, env: Surroundings['env']): void {
  command
    .option(
      '--uri <uri>',
      'fetched into its sandbox, where it then starts: URI[,as=NAME][,sha256=SUM][,executable][,no-extract][,cache]; may be repeated',
      uriValue,
    )
    .option(
      '-o, --output <file>',
      'its stdout and stderr go there: out/%a.txt (%j number, %a index, %x name)',
      pattern,
    )
    .option('--error <file>', 'its stderr goes there', pattern)
    .option('-e <file>', '--error, as with sbatch; -e NAME=VALUE is --env')
    .option('--append', 'to these files, instead of emptying them first')
    .option(
      '--makes <file>',
      'a file or directory that it leaves for those that depend on it; may be repeated',
      list,
    )
    .option(
      '--volume <volume>',
      'NAME[:PATH] of "mesozoo volume": in its sandbox, and in $MESOZOO_VOLUME_NAME; may be repeated',
      volumes,
    )
    .on('option:e', (text: string) => {
      // logs/rate=0.1.err is a file; `-e HOME` passes that variable on.
      const isVariable = /^[^/]*=/.test(text) || (/^[A-Z][A-Z0-9_]*$/.test(text) && text in env);
      const meant = isVariable ? 'env' : 'error';
      (command as Command & NodeJS.EventEmitter).emit(`option:${meant}`, text);
    });
}

export function resultFields(
  options: ResultOptions,
): Pick<SubmitInput, 'output' | 'makes' | 'uris' | 'volumes'> {
  const { output: stdout, error: stderr, append, makes, uri: uris } = options;
  return {
    ...((stdout ?? stderr ?? append) !== undefined && { output: { stdout, stderr, append } }),
    ...(uris !== undefined && { uris }),
    ...(makes !== undefined && { makes }),
    ...(options.volume !== undefined && { volumes: options.volume }),
  };
}

function volumes(text: string, before: Volumes = []): Volumes {
  const [name = '', path, ...more] = text.split(':');
  if (/^[.~]|\//.test(name))
    throw new InvalidArgumentError(
      'Expected the name of a volume; for a directory there is --mount.',
    );
  if (more.length > 0) throw new InvalidArgumentError('Expected NAME or NAME:PATH.');
  return [...before, { name, ...(path !== undefined && { path }) }];
}

function pattern(text: string): string {
  if (!isPattern(text)) throw new InvalidArgumentError(`Expected ${PATTERNS_EXPECTED}.`);
  return text;
}
