/**
 * A client, a masters' host and an agent-only host run an npm project and a uv project. The projects
 * are on the client's own disk, and their dependencies are archives in them, so no registry is needed.
 */
import { realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { which } from '#supervisor/core/programs.ts';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import { DATA, type LabHost } from './host.ts';
import { Lab } from './lab.ts';
import { quote, runOk } from './shell.ts';

const PATIENT = { timeout: 120_000, interval: 1000 };
const SERVERS = '--masters 2 --agents 0';
const BACKUP = '/mnt/backup --passphrase-file /mnt/passphrase';

/** Each prints its dependency's name and the word in its own library. */
const projects = {
  npm: { install: 'npm ci', command: 'greet', library: 'packages/words/index.js' },
  uv: { install: 'uv sync --frozen', command: 'greet', library: 'src/greet/__init__.py' },
};
const CREATE_PROJECTS = String.raw`set -e
  mkdir -p /tmp/package /tmp/npm/packages/words /tmp/wheel/dependency-1.dist-info; cd /tmp
  echo '{"name": "dependency", "version": "1.0.0"}' >package/package.json
  echo 'module.exports = "archive"' >package/index.js
  tar -czf npm/dependency.tgz package; cd npm
  echo '{"workspaces": ["packages/*"], "dependencies": {"dependency": "file:dependency.tgz"}}' >package.json
  echo '{"name": "words", "version": "1.0.0", "bin": {"greet": "greet.js"}}' >packages/words/package.json
  echo 'module.exports = "word0"' >packages/words/index.js
  printf '%s\n' '#!/usr/bin/env node' 'console.log(require("dependency"), require("words"))' >packages/words/greet.js
  printf '%s\n' node_modules result >.gitignore
  npm install

  cd /tmp/wheel; echo 'name = "archive"' >dependency.py
  printf '%s\n' 'Metadata-Version: 2.1' 'Name: dependency' 'Version: 1' >dependency-1.dist-info/METADATA
  printf '%s\n' 'Wheel-Version: 1.0' 'Root-Is-Purelib: true' 'Tag: py3-none-any' >dependency-1.dist-info/WHEEL
  touch dependency-1.dist-info/RECORD
  uv init --package --name greet --vcs none /tmp/uv
  python3 -m zipfile -c /tmp/uv/dependency-1-py3-none-any.whl *; cd /tmp/uv
  printf '%s\n' 'import dependency' 'def main(): print(dependency.name, "word0")' >src/greet/__init__.py
  printf '%s\n' .venv result >.gitignore
  uv add ./dependency-1-py3-none-any.whl`;

let lab: Lab;
let head: LabHost;
let laptop: LabHost;
let worker: LabHost;
let login = '';
let edits = 0;

/** The laptop's user has a home that no other host has. */
const runAsUser = (script: string) =>
  laptop.runOk(
    `export HOME=/tmp/ada npm_config_offline=true UV_OFFLINE=1; mkdir -p $HOME\n${login}\n${script}`,
    'ada',
  );

async function addHostWithTools(name: string): Promise<LabHost> {
  const host = await lab.addInstalledHost(name);
  const npm = dirname(dirname(realpathSync(which('npm')!)));
  await runOk(`cp -r ${quote(npm)} ${host.path('/opt/npm')}
    ln -s /opt/npm/bin/npm-cli.js ${host.path('/usr/local/bin/npm')}
    cp ${quote(await ensureCondaProgram('uv'))} ${host.path('/usr/local/bin')}`);
  return host;
}

/** Joins a new agent-only host to `head`, and logs the laptop in there. */
async function connect(name: string): Promise<void> {
  worker = await addHostWithTools(name);
  await worker.runOk(`${await head.runOk('mesozoo host invite')} --at-boot`);
  login = await head.runOk('mesozoo user login ada');
}

/** Edits both projects, and submits them. Returns the new word, which no agent has yet. */
async function submitEdit(options: string): Promise<string> {
  const word = `word${++edits}`;
  for (const [name, { install, command, library }] of Object.entries(projects))
    await runAsUser(`cd /tmp/${name}; sed -i -E 's/word[0-9]+/${word}/' ${library}
      mesozoo submit --name ${name}-${word} ${options} --source . \
        --install '${install} && date +%s%N >installed' -- '${command} | tee result; cat installed'`);
  return word;
}

/** Releases the held tasks of an edit. Returns the times of the installs whose results they had. */
async function runEdit(word: string): Promise<string[]> {
  const stamps: string[] = [];
  for (const project of Object.keys(projects)) {
    const name = `${project}-${word}`;
    await runAsUser(`mesozoo release ${name}`);
    await runAsUser(`mesozoo wait ${name} || { mesozoo explain ${name}; exit 1; }`);
    const [greeting, stamp] = (await runAsUser(`mesozoo logs ${name}`)).split('\n');
    expect([greeting, stamp]).toEqual([`archive ${word}`, expect.stringMatching(/^\d+$/)]);
    stamps.push(stamp!);
  }
  return stamps;
}

/** Waits for a leader and a standby, and returns the name of the leader's directory. */
function findLeader(): Promise<string> {
  return vi.waitFor(async () => {
    const { out } = await head.run('mesozoo status --servers');
    expect(out).toContain('standby');
    return /(master-\d)-\w+ leads/.exec(out)![1]!;
  }, PATIENT);
}

async function killLeader({ losesDisk }: { losesDisk: boolean }): Promise<void> {
  const leader = await findLeader();
  await head.runOk(String.raw`set -e; pid=$(pgrep -f '^\S*node .*--history ${DATA}/${leader}')
    kill -STOP $pid; ${losesDisk ? `rm -r ${DATA}/${leader};` : ''} kill -9 $pid`);
  await expect.poll(findLeader, PATIENT).not.toBe(leader);
}

beforeAll(async () => {
  lab = await Lab.open();
  head = await lab.startCluster(`--coords 1 ${SERVERS}`);
  await head.runOk('mesozoo user add ada');
  laptop = await addHostWithTools('laptop');
  await connect('worker');
  await runAsUser(CREATE_PROJECTS);
});
afterAll(() => lab?.close());

let firstInstalls: string[];

test('the projects run on a host that lacks them, and bring their results back', async () => {
  for (const host of [head, worker]) await host.runOk('test ! -e /tmp/npm -a ! -e /tmp/uv');
  const word = await submitEdit('--get result');
  expect(await runAsUser('cat /tmp/{npm,uv}/result')).toBe(`archive ${word}\narchive ${word}`);
  firstInstalls = await runEdit(await submitEdit('--detach --hold'));
  expect(await runAsUser(`mesozoo logs npm-${word}`)).toContain(firstInstalls[0]);
});

test('a new leader serves the sources that its predecessor has accepted', async () => {
  const word = await submitEdit('--detach --hold');
  await killLeader({ losesDisk: false });
  expect(await runEdit(word)).toEqual(firstInstalls);
});

test('sources outlast the disk of a master, also when that master leads again', async () => {
  const words = [await submitEdit('--detach --hold'), await submitEdit('--detach --hold')];
  await killLeader({ losesDisk: true });
  expect(await runEdit(words[0]!)).toEqual(firstInstalls);
  await killLeader({ losesDisk: false });
  expect(await runEdit(words[1]!)).toEqual(firstInstalls);
});

test('a restored cluster runs them on a new host', async () => {
  const word = await submitEdit('--detach --hold');
  await head.runOk(`echo only for this test >/mnt/passphrase; mesozoo backup save ${BACKUP}`);
  await Promise.all([head.cutPower(), worker.cutPower()]);
  head = await lab.addInstalledHost('spare');
  await head.runOk(`set -e; mesozoo backup restore ${BACKUP} --coords 1
    mesozoo up --at-boot --no-example ${SERVERS}`);
  await connect('successor');
  expect(await runEdit(word)).not.toEqual(firstInstalls);
});
