/** The command line, JavaScript and Python behind one interface. Each step is a new process. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ensurePythonModule } from '#tests/support/python.ts';

const root = resolve(import.meta.dirname, '../../..');

export type Step = { readonly context?: string } & (
  | {
      readonly step: 'submit';
      readonly command: string;
      /** In the process's directory and environment. */
      readonly here?: boolean;
      readonly held?: boolean;
      /** Indices. */
      readonly array?: string;
      /** The size of a file that is sent with the task. */
      readonly fileBytes?: number;
    }
  | { readonly step: 'wait'; readonly task: string | number; readonly seconds?: number }
  | { readonly step: 'output' | 'kill'; readonly task: string | number }
);

export interface Place {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

/**
 * `value` is the task's id, its state or its output. A library's error has a `code`, and the
 * command's an `exitCode`. `stderr` is what else the process has printed.
 */
export interface Outcome {
  readonly value?: string;
  readonly code?: string;
  readonly exitCode?: number;
  readonly message?: string;
  readonly stderr: string;
}

export type Client = (step: Step, place: Place) => Promise<Outcome>;

function run(program: string, args: readonly string[], place: Place) {
  return new Promise<{ exitCode: number; stdout: string; stderr: string }>((done) =>
    execFile(program, args, place, (error, stdout, stderr) =>
      done({ exitCode: Number(error?.code ?? 0), stdout, stderr }),
    ),
  );
}

export const runCommand = (args: readonly string[], place: Place) =>
  run(process.execPath, [join(root, 'cli/launcher/mesozoo.mjs'), ...args], place);

function toArguments(step: Step, { cwd }: Place): string[] {
  if (step.step === 'submit') {
    const { command, here, held, array, fileBytes } = step;
    if (fileBytes) writeFileSync(join(cwd, 'data'), 'x'.repeat(fileBytes));
    return [
      ...['submit', '--detach', '--json', '--name', 'alike'],
      ...(here ? [] : ['--no-cwd', '--export', 'NONE']),
      ...(held ? ['--hold'] : []),
      ...(array ? ['--array', array] : []),
      ...(fileBytes ? ['--include', 'data'] : []),
      ...['--', command],
    ];
  }
  if (step.step !== 'wait') return [step.step === 'output' ? 'logs' : 'kill', String(step.task)];
  const timeout = step.seconds === undefined ? [] : ['--timeout', String(step.seconds)];
  return ['wait', '--json', ...timeout, String(step.task)];
}

const commandLine: Client = async (step, place) => {
  const [name, ...rest] = toArguments(step, place);
  const context = step.context === undefined ? [] : ['--context', step.context];
  const { exitCode, stdout, stderr } = await runCommand([name!, ...context, ...rest], place);
  // `wait` also exits with the code of a task that has not finished.
  const state = /"state": "(TASK_(?:FINISHED|FAILED|KILLED))"/.exec(stdout)?.[1];
  if (step.step === 'wait' && state !== undefined) return { value: state, stderr };
  if (exitCode !== 0) return { exitCode, message: stderr, stderr };
  const value = step.step === 'submit' ? JSON.parse(stdout).taskId : stdout;
  return { value: step.step === 'kill' ? '' : value, stderr };
};

async function runLibrary(program: string, file: string, step: Step, place: Place) {
  const args = [join(import.meta.dirname, file), JSON.stringify(step)];
  const { exitCode, stdout, stderr } = await run(program, args, place);
  if (exitCode !== 0) throw new Error(`${file} has crashed: ${stderr}`);
  return { ...JSON.parse(stdout), stderr };
}

export const clients: Readonly<Record<string, Client>> = {
  'the command line': commandLine,
  JavaScript: (step, place) => runLibrary(process.execPath, 'client.cjs', step, place),
  Python: async (step, { cwd, env }) =>
    runLibrary(join(await ensurePythonModule(), 'python'), 'client.py', step, {
      cwd,
      env: { ...env, PYTHONPATH: join(root, 'integrations/python') },
    }),
};
