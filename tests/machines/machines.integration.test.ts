/**
 * Several machines as people set them up, 30 ms apart: the first from the package, the others by the pasted line. One story,
 * in order. `npm test` runs it once, with Debian's nats-server and today's in one cluster; `npm run machines` for each of the
 * two alone as well, and with the faults that take long.
 */
import { execFile } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFailed, test } from 'vitest';
import type { MachineReplies } from '../../protocol/cluster/host-api.ts';
import { getArchivesDirectory, makeArchives } from '../../supervisor/install/archives.ts';
import { type Machine, Network } from './network.ts';
import { ensurePrograms, fakeTime, natsPrograms } from './programs.ts';

const isLong = process.env.MESOZOO_TEST_LONG === '1';
const ROUND_TRIP_MS = 30;
const timeout = 400_000;
const patiently = { timeout: 120_000, interval: 500 };
const SMALL = '--cpus 0.1 --mem 64';
const DATA = '/var/lib/mesozoo';

/** Of the first machine, and of those that join. */
const servers = [
  ['debian', 'today'],
  ...(isLong
    ? ([
        ['debian', 'debian'],
        ['today', 'today'],
      ] as const)
    : []),
] as const;

const clockOff = (by: string) => ({
  LD_PRELOAD: fakeTime(),
  FAKETIME: by,
  FAKETIME_DONT_FAKE_MONOTONIC: '1',
  NO_FAKE_STAT: '1',
});

/** The long form takes the Node of the system: the first command fetches another where that is too old. */
async function installWithNpm(machine: Machine, directory: string): Promise<void> {
  const archives = getArchivesDirectory(directory);
  const file = join(directory, 'mesozoo.tgz');
  copyFileSync(join(archives, (await makeArchives(archives)).package.digest), file);
  const PATH = process.env
    .PATH!.split(':')
    .filter((each) => !isLong || !each.includes('node_modules'))
    .join(':');
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, { cwd: directory, env: { ...process.env, PATH } });
  await run(
    'npm',
    'install',
    '--global',
    '--no-audit',
    '--prefix',
    machine.path('/usr/local'),
    file,
  );
  await run(machine.path('/usr/local/bin/mesozoo'), '--version');
  const { stdout } = await run('node', '-p', 'process.execPath');
  symlinkSync(stdout.trim(), machine.path('/usr/local/bin/node'));
}

async function stopAsTheUnit(machine: Machine): Promise<void> {
  const { pid } = JSON.parse(
    readFileSync(machine.path(`${DATA}/processes.json`), 'utf8'),
  ).supervisor;
  await machine.does(`kill -QUIT ${pid}; while kill -0 ${pid}; do sleep 0.1; done`);
}

function showLogs({ machines }: Network): void {
  for (const machine of machines) {
    const logs = machine.path(`${DATA}/logs`);
    for (const name of existsSync(logs) ? readdirSync(logs) : []) {
      const last = readFileSync(join(logs, name), 'utf8').trimEnd().split('\n').slice(-8);
      console.log(
        `── ${machine.name}: ${name}\n${last.map((line) => line.slice(0, 300)).join('\n')}`,
      );
    }
  }
}

describe.skipIf(await ensurePrograms()).each(servers)(
  'NATS of %s and of %s',
  { timeout },
  (ofFirst, ofOthers) => {
    let network: Network;
    let first: Machine;
    let second: Machine;
    let third: Machine;
    /** Runs only an agent. */
    let far: Machine;
    /** Where the operator sits. */
    let desk: Machine;
    let farsLine: string;

    const operator = (words: string) => desk.does(`mesozoo ${words}`);
    const machines = async () =>
      (JSON.parse(await operator('machines --json')) as MachineReplies['list']).machines;
    const stateOf = async ({ name }: Machine) =>
      (await machines()).find((each) => each.name === name)?.state;
    const hostOfTask = ({ name }: Machine) => operator(`submit ${SMALL} --on ${name} -- hostname`);

    /** It notes each of its starts, and runs until `finish`, which checks how often it has begun, and that it ends well. */
    async function holdTask(on: Machine, name: string) {
      const file = join(network.directory, name);
      const script = `echo began >>${file}; until [ -e ${file}.end ]; do sleep 0.2; done; echo ended`;
      // Without the variables of libfaketime, which name what goes away with the command.
      const options = `-d --export NONE ${SMALL} --on ${on.name}`;
      const taskId = await operator(`submit ${options} -- '${script}'`);
      await expect
        .poll(() => existsSync(file), patiently)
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
      second = await network.add('second', clockOff('+3h'));
      third = await network.add('third');
      far = await network.add('far', clockOff('-2d'));
      desk = first;
      for (const machine of [first, second, third]) {
        const { path } = natsPrograms[machine === first ? ofFirst : ofOthers];
        symlinkSync(path, machine.path('/usr/local/bin/nats-server'));
      }
      // Only `far` needs Node from the cluster.
      for (const machine of [second, third])
        symlinkSync(process.execPath, machine.path('/usr/local/bin/node'));
      await installWithNpm(first, network.directory);
    }, timeout);
    beforeEach(() => onTestFailed(() => showLogs(network)));
    afterAll(() => network.close(), timeout);

    test('the machines are apart, and their clocks are off', async () => {
      const pinged = await far.does(`ping -c 3 -i 0.2 -w 60 ${first.address}`);
      const shortestMs = Number(/= ([\d.]+)\//.exec(pinged)?.[1]);
      expect(shortestMs).toBeGreaterThan(ROUND_TRIP_MS - 4);
      const hoursOff = async (machine: Machine) =>
        Math.round((Number(await machine.does('date +%s')) - Date.now() / 1000) / 3600);
      expect([await hoursOff(second), await hoursOff(far)]).toEqual([3, -48]);
    });

    test("the package runs a cluster: the example, the page, Slurm's commands, a framework", async () => {
      const told = await operator(`up --detach --masters 1 --data ${DATA}`);
      expect(told).toContain(`nats-server ${natsPrograms[ofFirst].version}`);
      expect(told).toContain('the harvest is in');
      const home = '/usr/local/lib/node_modules/mesozoo';
      const page = await first.does(
        `node ${import.meta.dirname}/load-page.mjs http://localhost:5050/`,
      );
      expect(page).toMatch(/^200 \/web\/lib\/preact[\s\S]*^200 \/web\/cluster\/main/m);
      expect(page).not.toMatch(/^(?!200)/m);
      expect(await first.does(`${home}/cli/slurm/bin/srun hostname`)).toBe('first');
      await first.does(`cp ${home}/examples/hello-framework.ts .`);
      expect(await operator('run hello-framework.ts')).toContain('three TASK_FINISHED');
    });

    test('the pasted line makes a machine that runs tasks', async () => {
      farsLine = await operator('invite');
      const pastedMs = performance.now();
      await far.does(farsLine);
      expect(await hostOfTask(far)).toBe('far');
      const seconds = ((performance.now() - pastedMs) / 1000).toFixed(1);
      console.log(`From the pasted line to the first task's output: ${seconds} s`);
    });

    test('a used invitation installs nothing', async () => {
      const { code, all } = await second.run(farsLine);
      expect({ code, all }).toEqual({ code: 1, all: expect.stringContaining('has been used') });
      expect(readdirSync(second.path('/usr/local/lib'))).toEqual([]);
    });

    test('a task outlives an upgrade of its machine, and a cut', async () => {
      const { taskId, finish } = await holdTask(far, 'upgrade');
      writeFileSync(far.path('/usr/local/lib/mesozoo/.digest'), 'of a former version');
      expect(await far.does(`${await operator('invite')} --install-only`)).toContain(
        'former version',
      );
      await stopAsTheUnit(far);
      await far.does('mesozoo up --detach');
      far.cut();
      await expect.poll(() => operator(`explain ${taskId}`), patiently).toMatch(/unreachable/i);
      far.mend();
      await finish();
      expect(await operator(`logs ${taskId}`)).toBe('ended');
    });

    test('a task starts again after its machine was shut down in order', async () => {
      const { finish } = await holdTask(far, 'shutdown');
      const systemctl = far.path('/usr/local/bin/systemctl');
      writeFileSync(systemctl, '#!/bin/sh\necho stopping\n', { mode: 0o755 });
      await stopAsTheUnit(far);
      rmSync(systemctl);
      await far.does('mesozoo up --detach');
      await finish(2);
    });

    test('three machines have a coord each', async () => {
      for (const machine of [second, third])
        await machine.does(await operator('invite --coord --master'));
      const coords = async () => (await machines()).map((machine) => machine.coords.length);
      await expect.poll(coords, patiently).toEqual([1, 0, 1, 1]);
      expect(await hostOfTask(second)).toBe('second');
    });

    if (isLong) {
      test('each of them may be cut off, and comes back', async () => {
        for (const machine of [first, second, third]) {
          desk = machine === first ? third : first;
          machine.cut();
          await expect.poll(() => stateOf(machine), patiently).toBe('away');
          expect(await hostOfTask(far)).toBe('far');
          machine.mend();
          await expect.poll(() => stateOf(machine), patiently).toBe('up');
          expect(await hostOfTask(machine)).toBe(machine.name);
        }
      });

      test('all lose their power, and are one cluster again', async () => {
        await operator('zk create /kept yes');
        await Promise.all(network.machines.map((machine) => machine.powerOff()));
        await Promise.all(network.machines.map((machine) => machine.powerOn()));
        const up = `mesozoo up --detach --no-example --masters 1 --data ${DATA}`;
        await Promise.all(
          network.machines.map((machine) =>
            machine.does(machine === first ? up : 'mesozoo up --detach'),
          ),
        );
        expect(await operator('zk get /kept')).toBe('yes');
        for (const machine of network.machines)
          expect(await hostOfTask(machine)).toBe(machine.name);
      });
    }

    test('the first is lost for good: tasks go on, and it is taken out from elsewhere', async () => {
      const { finish } = await holdTask(third, 'loss');
      await first.powerOff();
      desk = second;
      await expect.poll(() => stateOf(first), patiently).toBe('away');
      await finish();
      expect(await hostOfTask(far)).toBe('far');
      await operator('leave first --now');
      expect((await machines()).map(({ name }) => name)).toEqual(['far', 'second', 'third']);
    });

    test('a machine leaves when its task has ended; its unit goes, and a copy of its key opens nothing', async () => {
      await far.does('mesozoo up --at-boot');
      const units = () => readdirSync(far.path('/etc/systemd/system'), { recursive: true }).sort();
      const wants = 'multi-user.target.wants';
      expect(units()).toEqual(['mesozoo.service', wants, `${wants}/mesozoo.service`]);
      await far.does(
        `mkdir stolen && cp -R ${DATA}/tls ${DATA}/*.json stolen && rm stolen/processes.json`,
      );
      const { finish } = await holdTask(far, 'leave');
      const left = far.does('mesozoo leave');
      await expect.poll(() => stateOf(far), patiently).toBe('leaving');
      await finish();
      expect(await left).toContain('its key is revoked');
      expect(units()).toEqual([wants]);
      expect((await far.run('mesozoo up --data stolen')).all).toContain(
        'has taken this machine out',
      );
      expect((await machines()).map(({ name }) => name)).toEqual(['second', 'third']);
    });
  },
);
