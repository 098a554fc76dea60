/**
 * Installs a cluster on several hosts with 30 ms between them: the first from the npm package, the
 * others with the join command. The tests build on each other and must run in order.
 *
 * The long form adds the slow faults.
 */
import { execFile } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  globSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFailed, test, vi } from 'vitest';
import type { AssessedStatus } from '#cli/core/cluster-status.ts';
import type { HostReplies } from '#protocol/cluster/host-api.ts';
import { isLong } from '../long-form.ts';
import { packCheckout } from '../operations/upgrade/release.ts';
import { installGlobalPackage } from '../support/npm.ts';
import { installOnce } from './lab/packages.ts';
import { latestNats } from './latest-nats.ts';
import { type Host, Network } from './network.ts';

const ROUND_TRIP_MS = 30;
const timeout = 400_000;
const pollOptions = { timeout: 120_000, interval: 500 };
const SMALL = '--cpus 0.1 --mem 64';
const DATA = '/var/lib/mesozoo';

const skewClock = (offset: string) => ({
  LD_PRELOAD: globSync('/usr/lib/*/faketime/libfaketimeMT.so.1')[0]!,
  FAKETIME: offset,
  FAKETIME_DONT_FAKE_MONOTONIC: '1',
  NO_FAKE_STAT: '1',
});

/**
 * The long form uses the system's Node, so the first command must fetch a newer one if that is too
 * old. The short form copies what the same npm command has installed for the labs.
 */
async function installWithNpm(host: Host, directory: string): Promise<void> {
  const file = join(directory, 'mesozoo.tgz');
  copyFileSync(await packCheckout(), file);
  const PATH = process.env
    .PATH!.split(':')
    .filter((each) => !isLong || !each.includes('node_modules'))
    .join(':');
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, { cwd: directory, env: { ...process.env, PATH } });
  if (isLong) await installGlobalPackage(host.path('/usr/local'), file, { ...process.env, PATH });
  else await run('cp', '-a', `${await installOnce(file)}/.`, host.path('/usr/local'));
  await run(host.path('/usr/local/bin/mesozoo'), '--version');
  const { stdout } = await run('node', '-p', 'process.execPath');
  // A link would point to itself if that Node is in /usr/local, which each host has for itself.
  copyFileSync(stdout.trim(), host.path('/usr/local/bin/node'));
}

async function stopLikeSystemd(host: Host): Promise<void> {
  const { pid } = JSON.parse(readFileSync(host.path(`${DATA}/processes.json`), 'utf8')).supervisor;
  await host.runOk(`kill -QUIT ${pid}; while kill -0 ${pid}; do sleep 0.1; done`);
}

function showLogs({ hosts }: Network): void {
  for (const host of hosts) {
    const logs = host.path(`${DATA}/logs`);
    for (const name of existsSync(logs) ? readdirSync(logs) : []) {
      const last = readFileSync(join(logs, name), 'utf8').trimEnd().split('\n').slice(-8);
      console.log(`── ${host.name}: ${name}\n${last.map((line) => line.slice(0, 300)).join('\n')}`);
    }
  }
}

describe('a cluster of several hosts', { timeout }, () => {
  let network: Network;
  let first: Host;
  let second: Host;
  let third: Host;
  /** Runs only an agent. */
  let far: Host;
  /** The host on which the operator runs commands. */
  let operatorHost: Host;
  let farJoinCommand: string;

  const operator = (args: string) => operatorHost.runOk(`mesozoo ${args}`);
  const listHosts = async () =>
    (JSON.parse(await operator('host ls --json')) as HostReplies['list']).hosts;
  const getState = async ({ name }: Host) =>
    (await listHosts()).find((each) => each.name === name)?.state;
  const getAddress = async ({ name }: Host) =>
    (await listHosts()).find((each) => each.name === name)?.address;
  const expectAddressInUse = async (host: Host) => {
    await expect.poll(() => getAddress(host), pollOptions).toBe(host.address);
    const curl = `curl -sS --cacert ${DATA}/tls/agents-ca.pem https://${host.address}:5051/metrics`;
    await expect.poll(() => first.runOk(curl), pollOptions).toContain('mesozoo_');
  };
  const expectProxyToReach = (from: Host, { name }: Host) =>
    expect.poll(() => from.runOk('curl -sS 127.0.0.1:8080'), pollOptions).toBe(name);
  const runHostnameOn = ({ name }: Host) => operator(`submit ${SMALL} --on ${name} -- hostname`);

  /**
   * Starts a task that records each of its starts and runs until `finish`. `finish` asserts the
   * number of starts and that the task succeeds.
   */
  async function startBlockingTask(on: Host, name: string) {
    const file = join(network.directory, name);
    const script = `echo began >>${file}; until [ -e ${file}.end ]; do sleep 0.2; done; echo ended`;
    // Do not export libfaketime's variables: they refer to shared memory that is removed when the
    // command exits.
    const options = `-d --export NONE ${SMALL} --on ${on.name}`;
    const taskId = await operator(`submit ${options} -- '${script}'`);
    await expect
      .poll(() => existsSync(file), pollOptions)
      .toBe(true)
      .then(undefined, async (cause) => {
        throw new Error(await operator(`explain ${taskId}`), { cause });
      });
    const finish = async (starts = 1) => {
      writeFileSync(`${file}.end`, '');
      await operator(`wait ${taskId}`);
      expect(readFileSync(file, 'utf8')).toBe('began\n'.repeat(starts));
    };
    return { taskId, finish };
  }

  beforeAll(async () => {
    network = new Network(ROUND_TRIP_MS);
    first = await network.add('first');
    second = await network.add('second', skewClock('+3h'));
    third = await network.add('third');
    far = await network.add('far', skewClock('-2d'));
    operatorHost = first;
    for (const host of [first, second, third])
      symlinkSync(latestNats.path, host.path('/usr/local/bin/nats-server'));
    // Only `far` has to download Node from the cluster.
    for (const host of [second, third])
      symlinkSync(process.execPath, host.path('/usr/local/bin/node'));
    await installWithNpm(first, network.directory);
  }, 3 * timeout);
  beforeEach(() => onTestFailed(() => showLogs(network)));
  afterAll(() => network.close(), timeout);

  test('the hosts have network latency and skewed clocks', async () => {
    const pinged = await far.runOk(`ping -c 3 -i 0.2 -w 60 ${first.address}`);
    const shortestMs = Number(/= ([\d.]+)\//.exec(pinged)?.[1]);
    expect(shortestMs).toBeGreaterThan(ROUND_TRIP_MS - 4);
    const getSkewHours = async (host: Host) =>
      Math.round((Number(await host.runOk('date +%s')) - Date.now() / 1000) / 3600);
    expect([await getSkewHours(second), await getSkewHours(far)]).toEqual([3, -48]);
  });

  test("the package runs a cluster: the example, the web UI, Slurm's commands and a framework", async () => {
    const output = await operator(`up --detach --masters 1 --data ${DATA}`);
    expect(output).toContain(`nats-server ${latestNats.version}`);
    expect(output).toContain('the harvest is in');
    const home = '/usr/local/lib/node_modules/mesozoo';
    const page = await first.runOk(
      `node ${import.meta.dirname}/load-web-ui.mjs http://localhost:5050/`,
    );
    expect(page).toMatch(/^200 \/web\/cluster\/main\.js/m);
    expect(page).not.toMatch(/^(?!200)/m);
    expect(await first.runOk(`${home}/cli/slurm/bin/srun hostname`)).toBe('first');
    await first.runOk(`cp ${home}/examples/hello-framework.ts .`);
    expect(await operator('run hello-framework.ts')).toContain('three TASK_FINISHED');
  });

  test('the package runs a service behind its proxy', async () => {
    const file = join(network.directory, 'web.json');
    const command = `node -e 'http.createServer((_, r) => r.end(os.hostname())).listen(process.env.PORT0)'`;
    const resources = { cpus: 0.1, mem: 128, ports: 1 };
    const update = { minReadySeconds: 1 };
    const service = { name: 'web', command, resources, update, count: 'per-agent', listen: 8080 };
    writeFileSync(file, JSON.stringify(service));
    await operator(`service apply ${file}`);
    await expectProxyToReach(first, first);
  });

  test('the join command adds a host that runs tasks', async () => {
    farJoinCommand = await operator('host invite');
    const joinStartMs = performance.now();
    await far.runOk(farJoinCommand);
    expect(await runHostnameOn(far)).toBe('far');
    const seconds = ((performance.now() - joinStartMs) / 1000).toFixed(1);
    console.log(`From the join command to the first task's output: ${seconds} s`);
  });

  test("each proxy reaches the other host's instance, even one from before the join", async () => {
    await expectProxyToReach(far, first);
    await expectProxyToReach(first, far);
  });

  test('a used join token installs nothing', async () => {
    const { code, all } = await second.run(farJoinCommand);
    expect({ code, all }).toEqual({
      code: 1,
      all: expect.stringContaining('has already been used'),
    });
    expect(readdirSync(second.path('/usr/local/lib'))).toEqual([]);
  });

  test('a running agent-only host gets a new address, and keeps its task and its instance', async () => {
    const { finish } = await startBlockingTask(far, 'address');
    far.changeAddress('10.19.0.104');
    await expectAddressInUse(far);
    await expectProxyToReach(first, far);
    await finish();
    const srun = '/usr/local/lib/node_modules/mesozoo/cli/slurm/bin/srun';
    expect(await first.runOk(`${srun} -N2 hostname | sort`)).toBe('far\nfirst');
  });

  test('the only server gets a new address, and the running host is told', async () => {
    const { finish } = await startBlockingTask(far, 'server');
    first.changeAddress('10.19.0.101');
    await far.runOk(`mesozoo up --server ${first.address}`);
    await expectAddressInUse(first);
    await expectProxyToReach(far, first);
    await finish();
    expect(await far.runOk('mesozoo context show')).toContain(`${first.address}:4223`);
    await operator('service rm web');
  });

  test('a written address stays until it is unset', async () => {
    const written = '10.19.0.111';
    await first.runOk(`ip address add ${written}/24 dev eth0`);
    expect((await first.run('mesozoo up --address localhost')).all).toContain('loopback');
    await operator(`up --address ${written}`);
    await expect.poll(() => getAddress(first), pollOptions).toBe(written);
    await first.runOk(`ip address delete ${written}/24 dev eth0`);
    await expect
      .poll(() => first.runOk(`cat ${DATA}/logs/*.log | grep 'no interface'`), pollOptions)
      .toContain(written);
    expect(await getAddress(first)).toBe(written);
    await operator('up --unset address');
    await expectAddressInUse(first);
    await far.runOk(`mesozoo up --server first=${first.address}`);
    expect(await runHostnameOn(far)).toBe('far');
  });

  test('a task survives an upgrade of its host and a network partition', async () => {
    const { taskId, finish } = await startBlockingTask(far, 'upgrade');
    writeFileSync(far.path('/usr/local/lib/mesozoo/.digest'), 'of a former version');
    expect(await far.runOk(`${await operator('host invite')} --install-only`)).toContain(
      'previous version',
    );
    await stopLikeSystemd(far);
    await far.runOk('mesozoo up --detach');
    far.partition();
    await expect.poll(() => operator(`explain ${taskId}`), pollOptions).toMatch(/unreachable/i);
    far.heal();
    await finish();
    expect(await operator(`logs ${taskId}`)).toBe('ended');
  });

  test('a task is restarted after an orderly shutdown of its host', async () => {
    const { finish } = await startBlockingTask(far, 'shutdown');
    const systemctl = far.path('/usr/local/bin/systemctl');
    writeFileSync(systemctl, '#!/bin/sh\necho stopping\n', { mode: 0o755 });
    await stopLikeSystemd(far);
    rmSync(systemctl);
    await far.runOk('mesozoo up --detach');
    await finish(2);
  });

  test('three hosts run one coord each', async () => {
    for (const host of [second, third])
      await host.runOk(await operator('host invite --coord --master'));
    const coords = async () => (await listHosts()).map((host) => host.coords.length);
    await expect.poll(coords, pollOptions).toEqual([1, 0, 1, 1]);
    expect(await runHostnameOn(second)).toBe('second');
    await expect(second.runOk('mesozoo coord add')).rejects.toThrow(/not survive the loss of/);
  });

  test('hosts with a coord get new addresses, at a boot and while running', async () => {
    await third.powerOff();
    third.changeAddress('10.19.0.103');
    await third.powerOn();
    await third.runOk('mesozoo up --detach');
    await expectAddressInUse(third);
    second.changeAddress('10.19.0.102');
    await expectAddressInUse(second);
    for (const host of [second, third]) {
      await expect
        .poll(() => operator('zk get /zookeeper/config'), pollOptions)
        .toContain(`=${host.address}:`);
      await expect
        .poll(() => far.runOk(`cat ${DATA}/host.json`), pollOptions)
        .toContain(host.address);
      expect(await runHostnameOn(host)).toBe(host.name);
    }
  });

  test('HTTP ports require TLS from other hosts, and an agent-only host has its own CA', async () => {
    const curl = async (from: Host, args: string) => (await from.run(`curl -sS ${args}`)).all;
    const getMetrics = (from: Host, ca: string, { address }: Host, port: number) =>
      curl(from, `--cacert ${DATA}/tls/${ca}-ca.pem https://${address}:${port}/metrics`);
    const metric = 'mesozoo_certificate_expiry_timestamp_seconds{';
    await expect.poll(() => getMetrics(far, 'https', second, 5050), pollOptions).toContain(metric);
    expect(await getMetrics(second, 'agents', far, 5051)).toContain(metric);
    expect(await getMetrics(second, 'https', far, 5051)).toContain('curl: (60)');
    expect(await curl(far, `${second.address}:5050/metrics`)).toContain('use https://');
    expect(await curl(second, `${far.address}:5051/metrics`)).toContain('use https://');
    expect(await curl(far, `${far.address}:5051/metrics`)).toContain(metric);
    const listRedirectSchemes = async () => {
      const args = "-w '%{redirect_url}' localhost:5050/redirect";
      const urls = await Promise.all([first, second, third].map((host) => curl(host, args)));
      return urls.map((url) => url.split(':')[0]).sort();
    };
    await expect.poll(listRedirectSchemes, pollOptions).toEqual(['http', 'https', 'https']);
  });

  test('an agent keeps its task if its server loses the route to the leader, and status names the route', async () => {
    const serverHosts = [first, second, third];
    const readStatus = async () =>
      JSON.parse((await operatorHost.run('mesozoo status --json')).out) as AssessedStatus;
    // The hosts' skewed clocks are warnings throughout.
    const listProblems = async () =>
      (await readStatus()).health.problems
        .filter(({ severity }) => severity !== 'warning')
        .map(({ message }) => message);
    const leader = await vi.waitUntil(async () => {
      const hostname = (await readStatus()).masters[0]?.hostname;
      return serverHosts.find(({ address }) => address === hostname);
    }, pollOptions);
    const followers = serverHosts.filter((host) => host !== leader);
    // This moves the agent, if it uses the leader's own server.
    far.partition(leader);
    const used = await vi.waitUntil(async () => {
      const sockets = await far.runOk('ss -Htn state established dport = :4223');
      return (
        !sockets.includes('\n') && followers.find(({ address }) => sockets.includes(`${address}:`))
      );
    }, pollOptions);
    far.heal();
    operatorHost = followers.find((host) => host !== used)!;
    const { finish } = await startBlockingTask(far, 'route');

    leader.partition(used);
    const route = `route between the hosts ${[leader.name, used.name].sort().join(' and ')}`;
    await expect.poll(listProblems, pollOptions).toContainEqual(expect.stringContaining(route));
    await finish();
    leader.heal();
    operatorHost = first;
    await expect.poll(listProblems, pollOptions).toEqual([]);
    await expect.poll(() => getState(used), pollOptions).toBe('up');
  });

  if (isLong) {
    test('all hosts boot with new addresses, and are told those of the servers', async () => {
      await Promise.all(network.hosts.map((host) => host.powerOff()));
      for (const [index, host] of network.hosts.entries()) {
        host.changeAddress(`10.20.0.${index + 1}`);
        await host.powerOn();
      }
      const start = (host: Host) => {
        const moved = [first, second, third].map(({ name, address }) => `${name}=${address}`);
        return host.runOk(`mesozoo up --detach --no-example --server ${moved.join()}`);
      };
      await Promise.all(network.hosts.map(start));
      for (const host of network.hosts) await expectAddressInUse(host);
    });

    test('each coord host can be partitioned, and rejoins', async () => {
      for (const host of [first, second, third]) {
        operatorHost = host === first ? third : first;
        host.partition();
        await expect.poll(() => getState(host), pollOptions).toBe('away');
        expect(await runHostnameOn(far)).toBe('far');
        host.heal();
        await expect.poll(() => getState(host), pollOptions).toBe('up');
        expect(await runHostnameOn(host)).toBe(host.name);
      }
    });

    test('the cluster recovers after all hosts lose power', async () => {
      await operator('zk create /kept yes');
      await Promise.all(network.hosts.map((host) => host.powerOff()));
      await Promise.all(network.hosts.map((host) => host.powerOn()));
      const up = `mesozoo up --detach --no-example --masters 1 --data ${DATA}`;
      await Promise.all(
        network.hosts.map((host) => host.runOk(host === first ? up : 'mesozoo up --detach')),
      );
      expect(await operator('zk get /kept')).toBe('yes');
      for (const host of network.hosts) expect(await runHostnameOn(host)).toBe(host.name);
    });
  }

  test("a copy of a host's disk is refused and reported, and so is its directory on another host", async () => {
    const { finish } = await startBlockingTask(far, 'copied');
    const copy = await network.add('copy');
    // The long form has moved the other hosts to this subnet.
    if (isLong) copy.changeAddress('10.20.0.5');
    await copy.runOk(`mount --bind ${far.path('/usr/local')} /usr/local`);
    const up = 'mesozoo up --data';
    for (const { name, address } of [far, second, first]) {
      // A running server may delete a file meanwhile.
      await copy.run(`cp -a ${join(network.directory, name, DATA)} /var/lib/${name}`);
      const message = `host ${name} is already running on ${name} (${address}), so its copy on copy (${copy.address}) was refused`;
      expect(await copy.run(`${up} /var/lib/${name}`)).toMatchObject({
        code: 65,
        all: expect.stringContaining(message),
      });
      await expect
        .poll(async () => (await first.run('mesozoo status --json')).out, pollOptions)
        .toContain(message);
      const left = await copy.run(`mesozoo leave --now --data /var/lib/${name}`);
      expect(left.all).toContain(message);
    }
    expect((await copy.run(`${up} ${far.path(DATA)}`)).all).toContain('is in use');
    await finish();
  });

  test('the first host is lost permanently: tasks continue, and it is removed from another host', async () => {
    const { finish } = await startBlockingTask(third, 'loss');
    await first.powerOff();
    operatorHost = second;
    await expect.poll(() => getState(first), pollOptions).toBe('away');
    await finish();
    expect(await runHostnameOn(far)).toBe('far');
    await operator('leave first --now --no-rotate');
    await expect
      .poll(async () => (await listHosts()).map(({ name }) => name), pollOptions)
      .toEqual(['far', 'second', 'third']);
  });

  test('a host leaves after its task has ended; its systemd unit is removed, and a copy of its key is useless', async () => {
    await far.runOk('mesozoo up --at-boot');
    const units = () => readdirSync(far.path('/etc/systemd/system'), { recursive: true }).sort();
    const wants = 'multi-user.target.wants';
    expect(units()).toEqual(['mesozoo.service', wants, `${wants}/mesozoo.service`]);
    await far.runOk(
      `mkdir stolen && cp -R ${DATA}/tls ${DATA}/*.json stolen && rm stolen/processes.json`,
    );
    const { finish } = await startBlockingTask(far, 'leave');
    const left = far.runOk('mesozoo leave');
    await expect.poll(() => getState(far), pollOptions).toBe('leaving');
    await finish();
    expect(await left).toContain('its key is revoked');
    expect(units()).toEqual([wants]);
    expect((await far.run('mesozoo up --data stolen')).all).toContain(
      'has been removed from the cluster',
    );
    await expect
      .poll(async () => (await listHosts()).map(({ name }) => name), pollOptions)
      .toEqual(['second', 'third']);
  });
});
