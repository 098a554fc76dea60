/** `mesozoo debug [FILE]`: writes a support bundle. */
import type { Command } from 'commander';
import { formatFileTime } from '#supervisor/config/replacement.ts';
import { writeBundle } from '#supervisor/diagnostics/bundle.ts';
import { getOption } from '../../core/options.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { addDiagnosisOptions, diagnose } from './diagnosis.ts';

export function addDebug(program: Command, { platform }: CommandDeps): void {
  const command = program
    .command('debug')
    .description(
      "write a support bundle: this host's logs and the cluster's status, without secrets",
    )
    .argument('[file]', 'the archive to create (default: mesozoo-debug-TIME.tar.gz)')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo debug\n  mesozoo debug support.tar.gz --data /var/lib/mesozoo',
    );
  addDiagnosisOptions(command).action(
    async (file: string = `mesozoo-debug-${formatFileTime(Date.now())}.tar.gz`) => {
      const { data, findings, report } = await diagnose(command, platform);
      const skipped = await writeBundle(
        file,
        data,
        { doctor: findings, status: report },
        platform.env,
      );
      if (!data.exists()) skipped.push(`logs: there is no cluster in ${data.path}`);
      if (report === undefined) skipped.push('status.json: no connection to the cluster');
      for (const each of skipped) platform.stderr.write(`mesozoo: left out ${each}\n`);
      platform.stdout.write(
        getOption(command, 'json')
          ? `${JSON.stringify({ file, skipped }, null, 2)}\n`
          : `saved ${file}\nIt names hosts, users, tasks and paths. Look through it before you share it.\n`,
      );
    },
  );
}
