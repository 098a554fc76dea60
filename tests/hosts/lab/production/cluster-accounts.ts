/** The accounts under which the tutorial's cluster can run. */
import type { LabHost } from '../host.ts';
import { quote } from '../shell.ts';

export interface ClusterAccount {
  /** The directory in which its commands run. */
  readonly home: string;
  /** Runs on each host, after the tutorial's `useradd`. */
  prepare?(host: LabHost): Promise<unknown>;
  /** Returns a script for root that runs `script` under this account. */
  wrap(script: string): string;
  /** Copies the cluster's logs to /var/log, which the lab keeps after a failure. */
  collectLogs?(host: LabHost): Promise<unknown>;
}

export const ROOT: ClusterAccount = { home: '/root', wrap: (script) => script };

/** Takes its commands from the tutorial's section "Without root". */
export function readOrdinaryAccount(tutorial: string): ClusterAccount {
  const section = tutorial.slice(tutorial.indexOf('## Without root'));
  const [setup, shell] = section.matchAll(/^```sh\n(.*?)^```$/gms).map(([, block]) => block!);
  const [su, ...exports] = shell!.split('\n');
  const home = /--home (\S+)/.exec(setup!)![1]!;
  // The lab's hosts have no systemd, so we create the file that `loginctl` would.
  const withoutLoginctl = setup!.replace(
    /^loginctl enable-linger (\S+)/m,
    'install -D /dev/null /var/lib/systemd/linger/$1',
  );
  return {
    home,
    prepare: (host) => host.runOk(`set -e\n${withoutLoginctl}`),
    // The test runner finds leftover processes by this variable.
    wrap: (script) => `${su} -w TEST_RUN_ID -c ${quote([...exports, script].join('\n'))}`,
    collectLogs: (host) => host.run(`cp -r ${home}/{.mesozoo,.local/state/*}/logs/. /var/log`),
  };
}
