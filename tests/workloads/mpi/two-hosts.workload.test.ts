import { symlinkSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { latestNats } from '../../hosts/latest-nats.ts';
import { Network } from '../../hosts/network.ts';
import { CLI_DIRECTORY, defineMpiTests } from './cases.ts';

const network = new Network(1);

async function shell(script: string): Promise<string[]> {
  // The hosts share a kernel, so MPICH's UCX would try shared memory and loopback between them.
  const command = `UCX_TLS=tcp,self UCX_NET_DEVICES=eth0 PATH=${commandsDirectory}:$PATH bash -ec ${quoteShellWord(script)} 2>&1`;
  return (await network.hosts[0]!.runOk(command)).split('\n');
}

beforeAll(async () => {
  const env = { MESOZOO_CPUS: '3', MESOZOO_GPUS: '2', MESOZOO_MEM: '8192' };
  const [first, second] = [await network.add('first', env), await network.add('second', env)];
  for (const host of network.hosts) symlinkSync(process.execPath, host.path('/usr/local/bin/node'));
  symlinkSync(latestNats.path, first.path('/usr/local/bin/nats-server'));
  symlinkSync(`${CLI_DIRECTORY}/mesozoo`, first.path('/usr/local/bin/mesozoo'));
  const addName = ({ address, name }: typeof first) =>
    Promise.all(network.hosts.map((host) => host.runOk(`echo ${address} ${name} >>hosts`)));
  for (const host of network.hosts)
    await host.runOk(
      'echo 127.0.0.1 localhost >hosts && mount --bind hosts /etc/hosts && mount -t sysfs sysfs /sys',
    );
  await addName(first);
  await first.runOk(
    'mesozoo up --detach --no-example --masters 1 --agents 1 --data /var/lib/mesozoo',
  );
  await second.runOk(await first.runOk('mesozoo host invite'));
  await addName(second);
}, 900_000);
afterAll(() => network.close());

describe('two hosts in network namespaces', { timeout: 300_000 }, () => {
  test('lists show a name that did not resolve, and jobs get the address instead', async () => {
    const { address } = network.hosts[1]!;
    expect(await shell("sinfo -Nho '%N %o' | sort")).toEqual(['first first', `second ${address}`]);
    const nodeName = await shell('srun -w second -D / printenv SLURMD_NODENAME 2>/dev/null');
    expect(nodeName).toEqual([address]);
  });

  // Over TCP, MPICH 4.0.2 can hang in MPI_Finalize under any launcher; see the guide.
  defineMpiTests(shell, 'mpich5');
});
