/** `mesozoo doctor`: looks for the usual problems of a host and its cluster. */
import type { Command } from 'commander';
import { exitCodes } from '../../core/exit-codes.ts';
import { getOption } from '../../core/options.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { addDiagnosisOptions, diagnose } from './diagnosis.ts';

const marks = { ok: '✓', warning: '!', error: '✗' };
const CHECK_WIDTH = 10;

export function addDoctor(program: Command, { platform, setExitCode }: CommandDeps): void {
  const command = program
    .command('doctor')
    .description('check versions, data, processes, ports, disks, limits, clocks, NATS and health')
    .addHelpText(
      'after',
      `
Changes nothing, and also works while the cluster is down. Exits with 1 after an error (✗), but not after a warning (!).

Examples:
  mesozoo doctor
  mesozoo doctor --nats nats://a:4222,nats://b:4222
  mesozoo doctor --data /var/lib/mesozoo --json`,
    );
  addDiagnosisOptions(command).action(async () => {
    const { findings } = await diagnose(command, platform);
    const lines = getOption(command, 'json')
      ? [JSON.stringify(findings, null, 2)]
      : findings.map(
          ({ level, check, text }) =>
            `${marks[level]} ${check.padEnd(CHECK_WIDTH)} ${sanitize(text)}`,
        );
    platform.stdout.write(`${lines.join('\n')}\n`);
    setExitCode(findings.some(({ level }) => level === 'error') ? exitCodes.failed : exitCodes.ok);
  });
}
