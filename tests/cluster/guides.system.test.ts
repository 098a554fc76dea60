/**
 * Runs the examples of the task guides on a real cluster, and compares their output with the output
 * in the guide ("…" matches text that varies between runs). Go's client is not installed on every
 * host, so its example is checked against the API schemas: every subject and field that it uses must
 * exist. tests/python/ runs the examples of Python.
 */
import { spawn } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { findPackageJSON } from 'node:module';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { subjectTable } from '#protocol/nats/subject-table.ts';
import { type TaskRequestName, taskRequests } from '#protocol/tasks/task-api.ts';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { natsCommandPath } from '../hosts/latest-nats.ts';
import { reservePort } from '../support/nats-server.ts';
import { startCluster, type TestCluster } from './harness.ts';

const root = resolve(import.meta.dirname, '../..');
let cluster: TestCluster;
let directory: string;

beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 1, http: true, auth: 'required' });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-guides-'));
  symlinkSync(cluster.directory, join(directory, '.mesozoo'));
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(root, join(directory, 'node_modules', 'mesozoo'));
  // The packages as the tests see them, because `npm test -- newest` replaces one.
  for (const name of ['nats', 'msgpackr'])
    symlinkSync(
      dirname(findPackageJSON(name, import.meta.url)!),
      join(directory, 'node_modules', name),
    );
}, 120_000);
afterAll(async () => {
  rmSync(directory, { recursive: true, force: true });
  await cluster.stop();
});

function readGuide(path: string): string {
  return readFileSync(join(root, path), 'utf8');
}

function extractCodeBlocks(text: string, language: string): string[] {
  const found = [...text.matchAll(/^```(\w*)\n(.*?)^```$/gms)];
  return found.filter(([, each]) => each === language).map(([, , code]) => code!);
}

function extractLoginLine(text: string): string {
  return /^export NATS_USER=.*\n/m.exec(text)![0];
}

interface RunResult {
  readonly exitCode: number | null;
  readonly lines: string[];
  readonly stderr: string;
}

function run(program: string, args: readonly string[], path = ''): Promise<RunResult> {
  const child = spawn(program, args, {
    cwd: directory,
    env: {
      ...process.env,
      PATH: `${path}:${process.env.PATH}`,
      NATS_URL: cluster.natsUrl,
      MESOZOO_NATS: cluster.natsUrl,
      NO_COLOR: '1',
    },
  });
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk) => (stdout += chunk));
  child.stderr.on('data', (chunk) => (stderr += chunk));
  return new Promise((done) => {
    child.on('close', (exitCode) =>
      done({ exitCode, lines: stdout.trimEnd().split('\n'), stderr: removeSlowNotices(stderr) }),
    );
  });
}

/** Compares the output with the guide's text blocks, in which "…" is a wildcard. */
function expectGuideOutput(result: RunResult, text: string): void {
  const expected = extractCodeBlocks(text, 'text').join('').trimEnd().split('\n');
  const normalized = result.lines.map((line, index) => {
    const parts = expected[index]?.split('…') ?? [];
    const pattern = parts.map((part) => part.replace(/[^\w\s]/g, '\\$&')).join('.*');
    return parts.length > 1 && new RegExp(`^${pattern}$`).test(line) ? expected[index] : line;
  });
  expect({ ...result, lines: normalized }).toEqual({ exitCode: 0, lines: expected, stderr: '' });
}

/** Resolves with the URL of a relay to NATS. `nats sub --raw` does not say when it has subscribed. */
async function watchSubscriptions(onSubscribed: () => void): Promise<string> {
  const port = await reservePort();
  const relay = createServer((client) => {
    const server = connect(Number(new URL(cluster.natsUrl).port), '127.0.0.1');
    pipeline(client, server, client, () => undefined);
    client.on('data', (data) => data.includes('SUB mz.') && onSubscribed());
  }).listen(port, '127.0.0.1');
  onTestFinished(() => void relay.close());
  return `nats://127.0.0.1:${port}`;
}

describe('publish tasks', () => {
  it('with the nats command line', async () => {
    const text = readGuide('docs/tasks/nats.md');
    // The nats CLI would expand `{{.ID}}` in the user's command as a template.
    expect(text).not.toMatch(/nats (req|pub)( --raw)? mz\.task\.submit/);
    const bin = join(directory, 'bin-');
    const programs = mkdtempSync(bin);
    const relayUrl = await watchSubscriptions(() =>
      rmSync(join(directory, 'starts-sub'), { force: true }),
    );
    const write = (name: string, content: string) => {
      writeFileSync(join(programs, name), content);
      chmodSync(join(programs, name), 0o755);
    };
    write(
      'nats',
      `#!/bin/sh
if [ "$1" = sub ]; then : >starts-sub; NATS_URL=${relayUrl}; fi
exec "${natsCommandPath}" "$@"
`,
    );
    write(
      'jq',
      `#!${process.execPath}
const [flag, path, file = '/dev/stdin'] = process.argv.slice(2);
if (flag !== '-r') throw new Error('only -r');
let value = JSON.parse(require('fs').readFileSync(file, 'utf8'));
for (const [, name, index] of path.matchAll(/\\.(\\w+)|\\[(\\d+)\\]/g)) value = value[name ?? index];
console.log(typeof value === 'string' ? value : JSON.stringify(value));
`,
    );
    const script = join(directory, 'guide.sh');
    // The guide sleeps a second for a subscriber to start, which is too short on a busy host.
    // Override `sleep` to wait for the subscription, and `kill` to wait for the subscriber's last
    // message.
    const prelude = `sleep() { command sleep "$1"; while ls starts-* > ls.txt 2>&1; do command sleep 0.1; done; }
# The last message that each subscriber must receive before it is killed.
last=('"end":true' 'watched.*TASK_FAILED' plain) files=(followed events events) killed=0
kill() {
  until grep -q "\${last[killed]}" "\${files[killed]}.txt"; do command sleep 0.1; done
  killed=$((killed + 1))
  command kill "$1"
}
`;
    writeFileSync(
      script,
      prelude + extractLoginLine(text) + extractCodeBlocks(text, 'sh').join('\n'),
    );
    const result = await run('bash', ['-eu', script], programs);
    // The guide leaves out the empty lines after a reply, and the confirmation of `nats pub`.
    const lines = result.lines.filter((line) => line !== '');
    const stderr = result.stderr.replace(/^\S+ Published \d+ bytes .*\n/, '');
    expectGuideOutput({ ...result, lines, stderr }, text);
    const followed = readFileSync(join(directory, 'followed.txt'), 'utf8').trim().split('\n');
    const chunks = followed.map((line) => JSON.parse(line) as { data: string; end?: boolean });
    expect('line 1\nline 2\nline 3\nline 4\n').toContain(chunks.map(({ data }) => data).join(''));
  }, 180_000);

  it('from JavaScript', async () => {
    const text = readGuide('docs/tasks/javascript.md');
    // The clone has the same code under another name.
    const code = extractCodeBlocks(text, 'js')
      .join('\n')
      .replace("'mesozoo-client'", "'mesozoo/client'");
    writeFileSync(join(directory, 'tasks.mjs'), code);
    const script = `${extractLoginLine(text)}exec '${process.execPath}' tasks.mjs`;
    expectGuideOutput(await run('sh', ['-c', script]), text);
  }, 180_000);
});

it("the first commands of the guide to Mesos' API work as written", async () => {
  const [commands] = extractCodeBlocks(readGuide('docs/integrations/mesos.md'), '');
  const script = commands!.replaceAll(':5050', `:${cluster.httpPorts.masters[0]}`);
  const { lines } = await run('sh', ['-c', script]);
  expect(lines.join()).toMatch(/"slaves":.*"get_agents":/);
});

describe.each([['docs/tasks/nats.md', 'docs/tasks/results.md'], ['docs/tasks/go.md']])(
  '%s',
  (...paths) => {
    it('uses only existing subjects', () => {
      const patterns = subjectTable.map(({ pattern }) => pattern.split('.'));
      const subjects = [
        ...paths
          .map(readGuide)
          .join('')
          .matchAll(/\bmz\.((?:task|znode|session)\.[a-z.]*[a-z])/g),
      ].map(([, subject]) => subject!.split('.'));
      expect(subjects.length).toBeGreaterThan(10);
      for (const subject of subjects)
        expect(
          patterns.some((pattern) => subject.every((token, index) => pattern[index] === token)),
          subject.join('.'),
        ).toBe(true);
    });
  },
);

/**
 * Returns the text between the bracket at `from` and its closing bracket, without nested brackets.
 */
function extractBracketContent(text: string, from: number): string {
  let depth = 0;
  let found = '';
  for (const character of text.slice(from)) {
    if (')]}'.includes(character)) depth -= 1;
    if (depth === 1) found += character;
    if ('([{'.includes(character)) depth += 1;
    if (depth === 0) return found;
  }
  throw new Error(`a bracket is not closed: ${text.slice(from, from + 40)}`);
}

describe.each([['docs/tasks/go.md', 'go', /"mz\.task\.(\w+)", object\{/g, /"(\w+)":/g]] as const)(
  '%s',
  (name, language, call, field) => {
    it('uses only existing request fields, except in the error example', () => {
      const code = extractCodeBlocks(readGuide(name), language).join('\n');
      const unknown: string[] = [];
      let count = 0;
      for (const match of code.matchAll(call)) {
        const shape = taskRequests[match[1] as TaskRequestName].shape;
        const bracket = match.index + match[0].length - 1;
        for (const [, key] of extractBracketContent(code, bracket).matchAll(field)) {
          count += 1;
          if (!Object.hasOwn(shape, key!)) unknown.push(`${match[1]}: ${key}`);
        }
      }
      expect(count).toBeGreaterThan(10);
      expect(unknown).toEqual(['submit: comand']);
    });
  },
);
