/**
 * A cluster that root has started carelessly (inheritance.ts), with accounts that exist only in the
 * mount namespaces of its commands. Needs root.
 */
import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { reservePortOffset } from '../support/nats-server.ts';
import { wrapWithInheritance } from './inheritance.ts';

export const root = resolve(import.meta.dirname, '../..');

export interface TrustClusterOptions {
  /** Empty. It becomes the working directory of all commands, and gets the data in `data`. */
  readonly directory: string;
  /** Names and uids. Each account has a group of its own, with the same number. */
  readonly accounts: readonly (readonly [name: string, uid: number])[];
  /** Further lines of group(5). */
  readonly groups?: readonly string[];
  /** Variables of the servers. */
  readonly env?: Readonly<Record<string, string>>;
}

export type TrustCluster = Awaited<ReturnType<typeof startTrustCluster>>;

export async function startTrustCluster(options: TrustClusterOptions) {
  const { directory, accounts, groups = [], env = {} } = options;
  chmodSync(directory, 0o777);
  mkdirSync(join(directory, 'clone'));
  const extend = (file: string, lines: string[]) => {
    const text = `${readFileSync(`/etc/${file}`, 'utf8')}${lines.join('\n')}\n`;
    writeFileSync(join(directory, file), text);
  };
  extend(
    'passwd',
    accounts.map(([name, uid]) => `${name}:x:${uid}:${uid}::/nonexistent:/bin/sh`),
  );
  extend('group', [...accounts.map(([name, uid]) => `${name}:x:${uid}:`), ...groups]);
  const offset = await reservePortOffset(1, [4222, 5050, 5051, 5150, 5151, 5251]);
  const natsUrl = `nats://127.0.0.1:${4222 + offset}`;

  /** The clone may be inaccessible to the accounts, so it is mounted elsewhere. */
  async function run(argv: readonly string[], variables = {}): Promise<string> {
    const script = `mount --bind passwd /etc/passwd && mount --bind group /etc/group &&
mount --rbind "$0" clone && exec "$@"`;
    const { stdout } = await promisify(execFile)(
      'unshare',
      ['--mount', 'sh', '-c', script, root, ...argv],
      {
        env: { PATH: process.env.PATH, HOME: '/nonexistent', MESOZOO_NATS: natsUrl, ...variables },
        cwd: directory,
      },
    );
    return stdout.trim();
  }
  const asRoot = (...args: string[]) => run([join(root, 'cli/mesozoo'), ...args]);
  const asUid =
    (uid: number) =>
    (...args: string[]) => {
      // setpriv would take plain digits for a name.
      const ids = [`--reuid=+${uid}`, `--regid=+${uid}`, '--clear-groups'];
      return run(['setpriv', ...ids, join(directory, 'clone/cli/mesozoo'), ...args]);
    };

  const up = [join(root, 'cli/mesozoo'), 'up', '--detach', '--no-example', '--coords', '1'];
  const place = ['--masters', '1', '--data', join(directory, 'data'), '--port-offset', `${offset}`];
  // A single master has no standby, so a short session gains nothing on a busy host.
  const variables = { MESOZOO_SESSION_TIMEOUT_SECONDS: '6', ...env };
  await run(wrapWithInheritance([...up, ...place], directory), variables);
  return { natsUrl, run, asRoot, asUid, stop: () => asRoot('down', '--data', 'data') };
}
