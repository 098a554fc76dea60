/**
 * Simulates an agent process in tests: launches one command, prints the result, and waits to be
 * killed.
 */

import type { ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { CgroupManager } from '../../cgroups/cgroup-manager.ts';
import { LinuxProcesses } from '../processes.ts';

const [root, sandbox, dieAfterMs, ...argv] = process.argv.slice(2) as [string, string, string];
setInterval(() => undefined, 60_000);
const processes = new LinuxProcesses(root, silentLog, new CgroupManager({ data: root }));
// Warm up a wrapper, so that the next launch sends its request synchronously.
await new Promise((done) =>
  processes.launch({ sandbox: 'before.1', argv: ['/bin/true'], env: {} }, (result) =>
    processes.watch('before.1', result as ProcessIdentity, done),
  ),
);
processes.launch({ sandbox, argv, env: { PATH: '/usr/bin:/bin' } }, (result) => {
  process.stdout.write(`${JSON.stringify(result)}\n`);
});
if (dieAfterMs !== 'never') {
  const end = performance.now() + Number(dieAfterMs);
  while (performance.now() < end);
  process.kill(process.pid, 'SIGKILL');
}
