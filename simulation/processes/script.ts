/**
 * Parses the subset of shell that virtual processes run: `sleep SECONDS`, `echo TEXT`, `cat`, `exit
 * CODE`, `kill -9 $$`, `true`, `false`, `trap '' TERM`, `listen` and `use CPUS`, joined by `;` or `&&`. An
 * unknown command exits with 127, as in a shell.
 */
export type Step =
  | { readonly kind: 'sleep'; readonly ms: number }
  | { readonly kind: 'echo'; readonly text: string }
  /** Copies standard input to standard output until the input ends. */
  | { readonly kind: 'cat' }
  /** Opens $PORT0 for probes until the process ends, and continues. */
  | { readonly kind: 'listen' }
  /** From now on the process is runnable and wants this many cpus, or with 0 sleeps. Continues. */
  | { readonly kind: 'use'; readonly cpus: number }
  | { readonly kind: 'killSelf' }
  | { readonly kind: 'notFound' }
  | { readonly kind: 'trapTerm' };

export interface Script {
  readonly steps: readonly Step[];
  readonly exitCode: number;
}

export function readScript(argv: readonly string[]): Script {
  const [program, option, command] = argv;
  const shell = /(^|\/)(sh|bash)$/.test(program ?? '') && option === '-c';
  // Unwrap the command line with which the agent starts a custom executor, or links volumes.
  if (
    shell &&
    /^(export .*|\[ -d .*(\n(\[ -d|command -p mkdir) .*)+)\nexec "\$@"$/.test(command ?? '')
  )
    return readScript(argv.slice(4));
  if (shell) return readCommands((command ?? '').split(/;|&&/));
  const script = readCommands([argv.join(' ')]);
  return script.exitCode === 127 ? { ...script, steps: [{ kind: 'notFound' }] } : script;
}

function readCommands(commands: readonly string[]): Script {
  const steps: Step[] = [];
  for (const words of commands.map((command) => command.trim().split(/\s+/))) {
    switch (words[0]) {
      case '':
      case 'true':
      case '/bin/true':
        break;
      case 'sleep':
      case '/bin/sleep':
        // A fuzzer has damaged the operand. The real program fails too.
        if (!(Number(words[1]) >= 0)) return { steps, exitCode: 1 };
        steps.push({ kind: 'sleep', ms: Number(words[1]) * 1000 });
        break;
      case 'echo':
      case '/bin/echo':
        steps.push({ kind: 'echo', text: `${words.slice(1).join(' ')}\n` });
        break;
      case 'cat':
      case 'listen':
        steps.push({ kind: words[0] });
        break;
      case 'use':
        steps.push({ kind: 'use', cpus: Number(words[1]) });
        break;
      case 'kill':
        steps.push({ kind: 'killSelf' });
        break;
      case 'trap':
        steps.push({ kind: 'trapTerm' });
        break;
      case 'exit':
        return { steps, exitCode: Number(words[1] ?? 0) };
      case 'false':
      case '/bin/false':
        return { steps, exitCode: 1 };
      default:
        return { steps, exitCode: 127 };
    }
  }
  return { steps, exitCode: 0 };
}
