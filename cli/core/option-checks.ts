/** Refuses the uses of options that would silently do something else than the user has asked for. */
import type { Command, Option } from 'commander';

/**
 * These name work, a selection or a list, and keep one value, so a second would drop the first. Any
 * other option either collects its values, or is a setting of which the last one wins.
 */
const SINGLE_OPTIONS: ReadonlySet<string> = new Set([
  ...['file', 'each', 'array', 'from', 'export', 'notify', 'lease', 'warning'],
  ...['health-cmd', 'health-http', 'health-tcp', 'ready-cmd', 'ready-http', 'ready-tcp'],
  ...['name', 'user', 'owner', 'queue', 'role', 'agent', 'application', 'search', 'cause'],
  ...['action', 'instance', 'rank', 'try', 'deployment', 'path', 'host', 'server', 'auth'],
  ...['guarantee', 'maximum', 'maximum-per-user', 'resources', 'attributes', 'health-check'],
  ...['zoo-cfg', 'zookeeper-accounts', 'credentials', 'passphrase-file', 'secrets-file'],
  ...['ca-root', 'tls-ca', 'log-dir'],
]);
/** For a new task, these are settings. Elsewhere they select tasks. */
const TASK_SETTINGS = ['name', 'user', 'queue'];

/** Applies to the subcommands too. */
export function addOptionChecks(command: Command): void {
  for (const option of command.options) {
    if (!option.required) continue;
    let first: string | undefined;
    // Before the option's own parser, which may read stdin.
    (command as Command & NodeJS.EventEmitter).prependListener(
      `option:${option.name()}`,
      (value: string) => {
        first ??= value;
        if (value !== first && isSingle(command, option))
          command.error(
            `error: ${option.long} takes one value, so a second would replace the first: combine them, or run the command for each`,
          );
        // No shell expands it after `--output=`, and a directory named `~` is dangerous to remove.
        if (value.startsWith('~/') && /<(file|dir)>/.test(option.flags))
          command.error(
            `error: ${option.long ?? option.short}: your shell has not expanded "~": write $HOME instead`,
          );
      },
    );
  }
  command.commands.forEach(addOptionChecks);
}

function isSingle(command: Command, option: Option): boolean {
  const name = option.name();
  if (Array.isArray(command.getOptionValue(option.attributeName())) && name !== 'each')
    return false;
  const isNewTask = command.options.some((other) => other.name() === 'each');
  return SINGLE_OPTIONS.has(name) && !(isNewTask && TASK_SETTINGS.includes(name));
}
