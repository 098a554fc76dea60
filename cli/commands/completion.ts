/**
 * `mesozoo completion SHELL`, and the hidden command `__complete` that its scripts call on each
 * TAB.
 */
import { Argument, type Command } from 'commander';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { completionScripts, type Shell, shells } from '../completion/scripts.ts';
import { escapeForShell, splitShellWords } from '../completion/shell-words.ts';
import { type SourceResult, sources } from '../completion/sources.ts';
import {
  type Candidate,
  type CompletionTarget,
  findCompletionTarget,
} from '../completion/target.ts';
import { resolveAddress } from '../core/config/address.ts';
import type { Platform } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import type { CommandDeps } from '../core/run-command.ts';

/** Short, because the user is waiting at the prompt. */
const CONNECT_MS = 700;

export function addCompletion(program: Command, deps: CommandDeps): void {
  const { platform } = deps;
  program
    .command('completion')
    .description('print a tab-completion script for your shell')
    .addArgument(new Argument('<shell>').choices(shells))
    .addHelpText(
      'after',
      `
Tasks, roles, agents and znode paths are read from the current cluster; if it is unreachable, they are not completed.

Examples:
  mesozoo completion bash > ~/.local/share/bash-completion/completions/mesozoo
  mesozoo completion zsh > "\${fpath[1]}/_mesozoo"
  mesozoo completion fish > ~/.config/fish/completions/mesozoo.fish`,
    )
    .action((shell: Shell) => {
      platform.stdout.write(completionScripts[shell]);
      deps.setExitCode(exitCodes.ok);
    });
  program
    .command('__complete', { hidden: true })
    .argument('[words...]')
    .option('--line <line>')
    .action(async (args: readonly string[], { line }: { line?: string }) => {
      const words = line === undefined ? args : splitShellWords(line);
      const completions = await complete(program, words.slice(1), platform);
      platform.stdout.write(
        formatCompletions(completions, line === undefined ? (word) => word : escapeForShell),
      );
      deps.setExitCode(exitCodes.ok);
    });
}

type Completions = { readonly directive: string; readonly candidates: readonly Candidate[] };

/** Throws if the cluster is needed but unreachable. The completion scripts discard stderr. */
async function complete(
  program: Command,
  words: readonly string[],
  platform: Platform,
): Promise<Completions> {
  const target = findCompletionTarget(program, words);
  const source = target.placeholder === undefined ? undefined : sources[target.placeholder];
  if (typeof source === 'string' && target.fixed.length === 0) {
    // A program's arguments are most often files.
    const isProgram = source === 'commands' && target.position === 0;
    return { directive: source === 'commands' && !isProgram ? 'files' : source, candidates: [] };
  }
  const found = await findValues(target, platform);
  const values = found.candidates
    .filter(({ value }) => value.startsWith(target.prefix))
    .map((candidate) => ({ ...candidate, value: target.before + candidate.value }));
  return {
    directive: found.isOpen === true && target.fixed.length === 0 ? 'words-open' : 'words',
    candidates: [...target.fixed, ...values],
  };
}

async function findValues(target: CompletionTarget, platform: Platform): Promise<SourceResult> {
  if (target.choices !== undefined)
    return { candidates: target.choices.map((value) => ({ value })) };
  const source = target.placeholder === undefined ? undefined : sources[target.placeholder];
  if (typeof source !== 'function') return { candidates: [] };
  const { env } = platform;
  let connection: Connection | undefined;
  const connect = async () => {
    const { address } = await resolveAddress(target.address, env);
    connection = await platform.connect(address, undefined, { timeoutMs: CONNECT_MS });
    return connection;
  };
  try {
    return await source({ target, env, connect });
  } finally {
    await connection?.close();
  }
}

/**
 * Formats the reply: the directive on the first line, then one `value<TAB>description` line per
 * candidate.
 */
function formatCompletions(
  { directive, candidates }: Completions,
  escaped: (word: string) => string,
): string {
  const oneLine = (text: string) => text.replaceAll(/\s+/g, ' ');
  const lines = candidates.map(({ value, description = '' }) =>
    description === '' ? escaped(value) : `${escaped(value)}\t${oneLine(description)}`,
  );
  return `${[directive, ...lines].join('\n')}\n`;
}
