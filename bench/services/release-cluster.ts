/** A cluster of any release with default settings, driven through that release's own command. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { reservePortOffset } from '#tests/support/nats-server.ts';
import { type CommandCost, runProgram } from '../tasks/contenders/run-command.ts';

export interface ReleaseCluster {
  readonly natsUrl: string;
  /** Is deleted by `stop`. The data directory is `data` in it. */
  readonly directory: string;
  /** Runs the release's command. Rejects if that fails. */
  command(...args: string[]): Promise<CommandCost>;
  /** Like `command`, but kills it after this time. */
  commandWithin(seconds: number, ...args: string[]): Promise<CommandCost>;
  /** These wait for the deployment, and reject unless it succeeds. */
  apply(spec: ServiceInput): Promise<void>;
  restart(name: string): Promise<void>;
  remove(name: string): Promise<void>;
  stop(): Promise<void>;
}

/** `installation` is a checkout or an installed package. */
export async function startRelease(installation: string): Promise<ReleaseCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  const offset = await reservePortOffset(3, [4222, 5050, 5150, 5250]);
  const env = { XDG_CONFIG_HOME: directory, MESOZOO_NATS: `nats://127.0.0.1:${4222 + offset}` };
  const launcher = join(installation, 'cli/launcher/mesozoo.mjs');
  const command = (...args: string[]) => runProgram([process.execPath, launcher, ...args], env);
  const run = async (...args: string[]) => void (await command(...args));
  const data = ['--data', join(directory, 'data')];
  const stop = registerInterruptCleanup(async () => {
    await run('down', ...data);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  await run('up', '--detach', '--no-example', '--no-link', '--port-offset', `${offset}`, ...data);
  return {
    natsUrl: env.MESOZOO_NATS,
    directory,
    command,
    commandWithin: (seconds, ...args) =>
      runProgram(['timeout', '-sKILL', `${seconds}`, process.execPath, launcher, ...args], env),
    apply(spec) {
      const file = join(directory, 'service.json');
      writeFileSync(file, JSON.stringify(spec));
      return run('service', 'apply', file);
    },
    restart: (name) => run('service', 'restart', name),
    remove: (name) => run('service', 'rm', name),
    stop,
  };
}
