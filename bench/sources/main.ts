/**
 * `npm run bench -- sources`: the cost of `submit --source` between two hosts with TLS, beside
 * `rsync -a` over ssh and `cp -a`. Needs root, and what the tests of tests/hosts/lab/ need. `--files 20000` is ten times the size.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { Lab } from '#tests/hosts/lab/lab.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { type Cost, Hosts, WORK } from './hosts.ts';
import { getFilePath, writeProject } from './project.ts';

/** The client remembers the hash of a file only once it is this old, as a user's files are. */
const SETTLE_MS = 3_000;
const EDITS_PER_ROUND = 3;
const FURTHER_TASKS = 4;
const PLAIN = 'mesozoo submit --no-cwd';

const options = readOptions({
  rounds: { type: 'string', default: '5' },
  files: { type: 'string', default: '2000' },
  package: { type: 'string' },
  json: { type: 'boolean', default: false },
});
const [rounds, files] = [Number(options.rounds), Number(options.files)];
if (![rounds, files].every((count) => Number.isInteger(count) && count >= 1)) {
  console.error(
    'usage: npm run bench -- sources [--rounds N] [--files N] [--package FILE] [--json]',
  );
  process.exit(2);
}

/** By the name of a figure: its values, and those of its peer. */
const results = new Map<string, { unit: string; values: number[]; theirs: number[] }>();
/** By the name of a figure: its peer, and the multiple of the peer's median that is its goal. */
const GOALS: Readonly<Record<string, readonly [peer: string, factor: number]>> = {
  'edit: added time': ['rsync', 1],
  'edit: added bytes': ['rsync', 2],
  'first run: added time': ['rsync', 2],
  "further task: server's added cpu": ['cp -a', 1],
};

await requirePrerequisites('lab', 'rsync');
const lab = await Lab.open({ packageFile: options.package });
try {
  const hosts = await Hosts.start(lab);
  await hosts.measure(`${PLAIN} -- true`);
  record("master's peak before", 'MiB', await hosts.readMasterPeakMib());
  for (let round = 0; round < rounds; round++) await measureRound(hosts);
  record("master's peak after", 'MiB', await hosts.readMasterPeakMib());
} finally {
  await lab.close();
}
printFigures([...results.keys()].map(toFigure), options.json);
process.exit(0);

async function measureRound(hosts: Hosts): Promise<void> {
  const project = hosts.laptop.path(`${WORK}/project`);
  await hosts.server.runOk(`cd ${WORK}; rm -rf project copy*`);
  await hosts.laptop.runOk(`cd ${WORK}; rm -rf project; git init -q project`);
  const bytes = writeProject(project, files);
  console.error(`${files} files of ${Math.round(bytes / 1e6)} MB …`);
  await hosts.laptop.runOk('sync');
  await setTimeout(SETTLE_MS);

  for (let edit = 0; edit <= EDITS_PER_ROUND; edit++) {
    const path = getFilePath((edit * 101) % files);
    const line = `// edit ${edit}`;
    if (edit > 0) appendFileSync(`${project}/${path}`, `${line}\n`);
    const plain = await hosts.measure(`${PLAIN} -- tail -n 1 /etc/passwd`);
    const ours = await hosts.measure(`mesozoo submit --source project -- tail -n 1 ${path}`);
    if (edit > 0 && ours.stdout !== line) throw new Error(`the task has read ${ours.stdout}`);
    const rsync = await hosts.measure(`rsync -a --exclude .git project head:${WORK}`);
    recordRun(edit === 0 ? 'first run' : 'edit', plain, ours, rsync);
  }

  const array = `--array 1-${FURTHER_TASKS}%1 -- true`;
  const plain = await hosts.measure(`${PLAIN} ${array}`);
  const ours = await hosts.measure(`mesozoo submit --source project ${array}`);
  let copyMs = 0;
  for (let count = 0; count < FURTHER_TASKS; count++) {
    copyMs += await hosts.measureCpuMs('cp -a project copy');
    // At ten times the size, the host's disk has no room for several.
    await hosts.server.runOk(`rm -r ${WORK}/copy`);
  }
  const addedMs = (ours.serverCpuMs - plain.serverCpuMs) / FURTHER_TASKS;
  record("further task: server's added cpu", 'ms', addedMs, copyMs / FURTHER_TASKS);
}

function recordRun(name: string, plain: Cost, ours: Cost, rsync: Cost): void {
  record('plain submit: time', 'ms', plain.wallMs);
  record("plain submit: client's peak", 'MiB', plain.clientMib);
  record(`${name}: added time`, 'ms', ours.wallMs - plain.wallMs, rsync.wallMs);
  record(`${name}: client's added cpu`, 'ms', ours.clientCpuMs - plain.clientCpuMs);
  record(`${name}: server's added cpu`, 'ms', ours.serverCpuMs - plain.serverCpuMs);
  const addedBytes = ours.linkBytes - plain.linkBytes;
  record(`${name}: added bytes`, 'kB', addedBytes / 1000, rsync.linkBytes / 1000);
  record(`${name}: client's peak`, 'MiB', ours.clientMib);
}

function record(what: string, unit: string, value: number, theirs?: number): void {
  const result = results.getOrInsert(what, { unit, values: [], theirs: [] });
  result.values.push(value);
  if (theirs !== undefined) result.theirs.push(theirs);
}

function toFigure(what: string): Figure {
  const { unit, values, theirs } = results.get(what)!;
  if (theirs.length === 0) return { what, unit, values };
  const [peer = 'rsync', factor] = GOALS[what] ?? [];
  const goal = factor && { goal: { atMost: factor * median(theirs) } };
  return { what, unit, values, peers: { [peer]: theirs }, ...goal };
}
