/** Runs a command with a cluster connection, which is always closed afterwards. */

import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { abbreviateTaskIds } from './abbreviate.ts';
import { connectCommand } from './connect.ts';
import { type Context, createContext, type Platform } from './context.ts';
import { getOption } from './options.ts';

/** The dependencies that every command receives. */
export interface CommandDeps {
  readonly platform: Platform;
  /** Records the command's exit code. */
  setExitCode(exitCode: number): void;
}

/**
 * For `command.action`: connects, calls `run`, records its result as the exit code, and
 * disconnects.
 */
export async function runWithCluster(
  deps: CommandDeps,
  command: Command,
  run: (context: Context) => Promise<number>,
): Promise<void> {
  const { platform } = deps;
  const json = getOption(command, 'json') === true;
  const report = (text: string) => platform.stderr.write(`mesozoo: ${text}\n`);
  const name = command.parent?.parent ? undefined : command.name();
  const connection = await connectCommand(platform, command, name, report);
  try {
    // Without this race, a command that only subscribes would never notice that NATS has revoked
    // its login.
    const thrownOut = connection.loginRevoked?.then((error) => Promise.reject(error));
    const running = run(createContext(platform, connection, json));
    deps.setExitCode(await (thrownOut ? Promise.race([running, thrownOut]) : running));
  } catch (error) {
    if (!json && error instanceof MesozooError)
      error.message = await abbreviateTaskIds(connection, error.message);
    throw error;
  } finally {
    await connection.close();
  }
}
