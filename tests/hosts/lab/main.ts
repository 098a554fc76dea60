/** Keeps a lab open for trying things by hand, until this process ends. See README.md. */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { inspect, parseArgs } from 'node:util';
import type { Account } from './accounts.ts';
import { Lab } from './lab.ts';
import { quote } from './shell.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { package: { type: 'string' }, 'shared-boot-id': { type: 'boolean' } },
});
const lab = await Lab.open({ packageFile: values.package, sharesBootId: values['shared-boot-id'] });
await lab.startCluster();
for (const each of positionals) {
  const [name = '', ...inviteOptions] = each.split(',');
  const host = await lab.addHost(name, { gpus: name.startsWith('gpu') ? 2 : 0 });
  await lab.join(host, inviteOptions.map((option) => `--${option}`).join(' '));
}

/** Returns the script that the command `lab` runs for its arguments. */
async function answer([target = '', script = 'bash']: string[]): Promise<string> {
  const hosts = Object.fromEntries(lab.hosts.map((host) => [host.name, host]));
  if (target === 'eval') {
    const evaluate = new Function('scope', `with (scope) return (async () => (${script}))()`);
    const result: unknown = await evaluate({ lab, ...hosts });
    return result === undefined ? '' : `echo ${quote(inspect(result, { depth: 0 }))}`;
  }
  const [, account = 'root', name] = /^(?:(.*)@)?(.*)$/.exec(target)!;
  const host = hosts[name!];
  if (host === undefined) throw new Error(`the hosts are ${Object.keys(hosts).join(', ')}`);
  return host.formatCommand(script, account as Account);
}

const socket = join(lab.directory, 'socket');
createServer(async (request, response) => {
  const args = (await text(request)).split('\0').slice(0, -1);
  response.end(await answer(args).catch((error) => `echo ${quote(String(error))} >&2; exit 1`));
}).listen(socket);
const command = join(lab.directory, 'lab');
writeFileSync(
  command,
  `#!/bin/bash -e
script=$(printf '%s\\0' "$@" | curl -sS --unix-socket ${socket} --data-binary @- http://lab)
exec env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin TERM="$TERM" bash --norc -ec "$script"
`,
  { mode: 0o755 },
);
console.log(`The lab is open until Ctrl-C or "kill ${process.pid}". Its command is ${command}`);
