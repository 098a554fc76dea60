/** What a release lists of its contents, and the comparison with what a later one lists. */
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import {
  type Contents,
  formatLogin,
  hasNamedSecrets,
  isSince,
  type Run,
  toTag,
} from './contents.ts';

/** Maps commands to their unchanged output, so that the rules for comparing it can change later. */
export type Listing = Record<string, string>;

const CLUSTER_COMMANDS = [
  ...['user ls', 'grant', 'role ls', 'policy', 'agent ls', 'cron ls', 'ps --all --last 1000'],
  ...['usage --since 2020-01-01', 'audit --last 1000', 'service ls', 'config ls', 'volume ls'],
];

/** The saved options of `up`, which no backup has. */
export const LIST_SETTINGS = `mesozoo doctor | grep -oP -- '--.*(?= \\(.*settings.json)'`;

export async function takeListing(run: Run, all: readonly Contents[]): Promise<Listing> {
  const commands = CLUSTER_COMMANDS.map((command) => `mesozoo ${command} --json`);
  if (all.some(hasNamedSecrets)) commands.push('mesozoo secret ls --json');
  // The command fails once a request to the URL has.
  if (all.some(({ clusterVersion }) => isSince('1.4.0', clusterVersion)))
    commands.push('mesozoo status webhook --json || true');
  for (const { release, hasLogins } of all) {
    const tag = toTag(release);
    commands.push(
      `mesozoo zk ls /${tag} --json`,
      `mesozoo zk get /${tag}/colour --json`,
      `mesozoo zk acl /${tag}/private --auth me:secret --json`,
      `mesozoo service history web-${tag} --json`,
      `mesozoo config history ${tag}/greeting --json`,
      `mesozoo logs ended-${tag} --both 2>&1 | sort`,
      `mesozoo logs elements-${tag}`,
    );
    if (!hasLogins) continue;
    const password = await run(`mesozoo user password ada-${tag}`);
    commands.push(`${formatLogin(`ada-${tag}`, password)} mesozoo whoami --json`);
  }
  return runCommands(run, commands);
}

export async function runCommands(run: Run, commands: readonly string[]): Promise<Listing> {
  const listing: Listing = {};
  for (const command of commands)
    listing[command] = removeSlowNotices(await read(run, command)).trimEnd();
  return listing;
}

/** A command gives up after ten seconds, for which a busy test host may stall a whole cluster. */
function read(run: Run, command: string): Promise<string> {
  return run(command).catch((error: Error) => {
    if (!/request to \S+ timed out/.test(error.message)) throw error;
    return run(command);
  });
}
