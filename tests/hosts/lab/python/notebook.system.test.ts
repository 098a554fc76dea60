/**
 * The notebook of the Python tutorial, and calls that meet faults. An ordinary account works on a
 * joined host, and installs the module from the installed package. The tests build on each other.
 */
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { releaseVersion } from '#runtime/process/version.ts';
import { listGuideSteps } from '#tests/guide-steps.ts';
import { ensureNotebookPackages } from '#tests/support/python.ts';
import type { Account } from '../accounts.ts';
import type { LabHost } from '../host.ts';
import { Lab } from '../lab.ts';
import { quote } from '../shell.ts';
import { sharePython } from './interpreter.ts';

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 });
const TIMEOUT_MS = 800_000;
const PATIENT = { timeout: 240_000, interval: 500 };
const root = resolve(import.meta.dirname, '../../../..');
/** The homes are mounted with FUSE, through which installing NumPy would take minutes. */
const SHELL = `export PIP_NO_INDEX=1 PIP_FIND_LINKS=/mnt/wheels PIP_COMPILE=0 PATH=/mnt/venv/bin:$PATH
export CLONE="$(dirname "$(readlink -f "$(command -v mesozoo)")")/.."`;

let lab: Lab;
let head: LabHost;
let desk: LabHost;
let worker: LabHost;

const run = (host: LabHost, script: string, account: Account = 'ada') =>
  host.runOk(`${SHELL}\n${script}`, account, TIMEOUT_MS);
const python = (host: LabHost, program: string, account?: Account) =>
  run(host, `python -c ${quote(program)} 2>&1`, account);

beforeAll(async () => {
  lab = await Lab.open();
  head = await lab.startCluster('--coords 1');
  [desk, worker] = [await lab.addHost('desk'), await lab.addHost('worker')];
  await Promise.all([lab.join(desk, '--trust-accounts'), lab.join(worker)]);
  cpSync((await ensureNotebookPackages()).wheels, join(lab.outside, 'wheels'), { recursive: true });
  await run(
    desk,
    `${sharePython(lab)}/python3 -m venv /mnt/venv && pip install -q ipykernel nbclient`,
  );
});
afterAll(() => lab.close());

test('the notebook goes from pip install to a plot, on a joined host and on the first', async () => {
  for (const host of [desk, head]) {
    await run(
      host,
      'cp "$CLONE/examples/notebook/sweep.ipynb" . && jupyter execute --inplace sweep.ipynb',
    );
    const { cells } = JSON.parse(await run(host, 'cat sweep.ipynb'));
    const outputs = cells.flatMap((cell: { outputs?: object[] }) => cell.outputs ?? []);
    expect(JSON.stringify(outputs)).toMatch(
      /error: 0\.0.*best rate and.*image\/png.*2000 points.*24 values/,
    );
    expect(JSON.stringify(outputs)).toContain('24/24');
  }
  const version = await python(desk, "import importlib.metadata as m; print(m.version('mesozoo'))");
  expect(version).toBe(releaseVersion.replace('-dev', '.dev0'));
});

test("the tutorial's commands show the notebook's tasks", async () => {
  const steps = listGuideSteps(readFileSync(join(root, 'docs/tutorials/python.md'), 'utf8'));
  // The lab has started the cluster, and will stop it.
  const inner = steps.filter(({ command }) => !/mesozoo (up|down)/.test(command));
  expect(inner.length).toBeGreaterThan(1);
  for (const { command, pattern } of inner)
    expect(`${await run(desk, command)}\n`, command).toMatch(pattern);
});

test("another account logs in as itself, and unpickles nobody else's results", async () => {
  const program = `import mesozoo, os
executor = mesozoo.Executor()
print(executor.submit(lambda: os.popen("id -un").read().strip()).result())
print(mesozoo.Pool().submit(lambda: os.popen("id -un").read().strip()).result())
try: executor.fetch(1)
except mesozoo.MesozooError as error: print(error.code)`;
  expect(await python(desk, program, 'bob')).toBe('bob\nbob\nNOT_ALLOWED');
  expect(await python(head, `import os; os.chdir("/")\n${program}`, 'root')).toBe(
    'root\nroot\nNOT_ALLOWED',
  );
});

test('a large argument and result pass between hosts, also with a context and no shared directory', async () => {
  const login = await desk.runOk('mesozoo whoami --env', 'ada');
  const program = `import mesozoo, socket
there = {"constraints": [{"attribute": "hostname", "equals": "worker"}]}
reverse = lambda data: (socket.gethostname(), data[::-1])
laptop = {"here": False, "python": "/mnt/venv/bin/python"}
for kind, options, size in [(mesozoo.Executor, {}, 100_000_000), (mesozoo.Executor, laptop, 5_000_000), (mesozoo.Pool, laptop, 10_000_000)]:
    host, data = kind(**there, **options).submit(reverse, b"ab" * (size // 2)).result()
    print(host, data == b"ba" * (size // 2))`;
  await run(desk, `(${login}; mesozoo context add lab --use)`);
  expect(await python(desk, program)).toBe('worker True\nworker True\nworker True');
  await run(desk, 'mesozoo context rm lab');
});

test('calls survive a failover and a lost host, and each has one result', async () => {
  const program = `import mesozoo, os, socket, time
def work(item):
    open(f"/mnt/started-{item}-{socket.gethostname()}", "w").close()
    while not os.path.exists("/mnt/go"): time.sleep(0.1)
    return item, socket.gethostname(), bytes(50_000)
options = {"cpus": 0.1, "placement": "spread", "unreachable_seconds": 5}
with mesozoo.Executor(**options) as executor, mesozoo.Pool(**options) as pool:
    first = executor.map(work, range(5))
    while not all(future.running() for future in first.futures): time.sleep(0.1)
    second = pool.map(work, range(5, 9))
    values = [*first, *second]
print([item for item, _, _ in values], "worker" in {host for _, host, _ in values})`;
  const output = python(desk, program);
  const listStarts = () => readdirSync(lab.outside).filter((name) => name.startsWith('started-'));
  await expect.poll(listStarts, PATIENT).toHaveLength(9);
  expect(listStarts().sort().join()).toMatch(/[0-4]-worker.*[5-8]-worker/);
  await worker.cutPower();
  await head.runOk('pkill -KILL -f "master/main.* --id master-1"');
  writeFileSync(join(lab.outside, 'go'), '');
  expect(await output).toMatch(/^\[0, 1, 2, 3, 4, 5, 6, 7, 8\] False$/m);
  // Only the calls of the lost host have started again.
  expect(listStarts().filter((name) => !name.endsWith('-worker'))).toHaveLength(9);
});

test('a call whose host is lost before its large result is fetched runs again', async () => {
  await worker.boot();
  // The client is suspended from the start of the call until its host has lost power.
  const program = `import mesozoo, os, socket, time
def work():
    while not os.path.exists("/mnt/suspended"): time.sleep(0.1)
    return socket.gethostname(), bytes(50_000)
executor = mesozoo.Executor(unreachable_seconds=1, constraints=[{"attribute": "hostname", "not": "desk"}])
future = executor.submit(work)
while not future.running(): time.sleep(0.1)
open("/mnt/client", "w").write(f"{os.getpid()} {future.number}")
print(future.result()[0])`;
  await head.runOk('mesozoo agent drain head');
  const output = python(desk, program);
  await expect.poll(() => existsSync(join(lab.outside, 'client')), PATIENT).toBe(true);
  await desk.runOk(
    'read pid number </mnt/client; kill -STOP $pid; touch /mnt/suspended; mesozoo wait $number',
    'ada',
  );
  await worker.cutPower();
  await head.runOk('mesozoo agent undrain head');
  await desk.runOk('read pid number </mnt/client; kill -CONT $pid', 'ada');
  expect(await output).toMatch(/waits for worker\n.*running it again\n(.*\n)*head$/);
});

test('a first connection outlasts a server that stalls for longer than nats-py waits', async () => {
  const program = `import logging, mesozoo
logging.basicConfig(filename="/mnt/connecting.log")
try: mesozoo.Client(retry_seconds=0)
except mesozoo.MesozooError as error: print(error.code)
print(mesozoo.Executor().submit(abs, -1).result())`;
  await head.runOk('pkill -STOP -f "nats/oute[r].conf"');
  const output = python(desk, program);
  await head.runOk(
    'timeout 100 sh -c "until grep -qs still.trying /mnt/connecting.log; do sleep 0.2; done"; pkill -CONT nats-server',
  );
  expect(await output).toBe('UNAVAILABLE\n1');
});
