/** Copies volumes between two directories with the real programs, and a real Docker engine. */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import type { CopyProgress } from '#actors/ports/volume-directories.ts';
import { silentLog as log } from '#actors/testing/silent-log.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { FileReplies } from '#protocol/tasks/spec/task-files.ts';
import type { RunAsRoot } from '#runtime/agent/host/run-as-root.ts';
import { createVolumeImporter } from '#runtime/agent/task-files/volume-importer.ts';
import { VolumeExporter } from '#runtime/agent/volume-transfer/exporter.ts';
import { TestAgent } from './agent.ts';
import { TestEngine } from './engine.ts';

type Reply = Partial<FileReplies['inspectVolume'] & FileReplies['readVolume']>;

/** As an image's user leaves a volume. */
const CLOSED = `mkdir -p .closed/old; ln -s .closed/old old; cd .closed/old
mkdir base; head -c 5M /dev/urandom > base/table; ln base/table hard; ln -s /etc/passwd link; mknod null c 1 3
chown -hR 999:998 .; chown 0:0 null; chmod 2750 base; chmod 4700 hard; chmod 700 .`;
const OF_ACCOUNT = 'mkdir -m 700 old; echo data > old/file; chown -R daemon:daemon old';
const DESCRIBE = `find . -printf '%p %y %m %U:%G %T@ %n %l\\n' | sort; find . -type f | sort | xargs cksum`;

let engine: TestEngine;
let agent: TestAgent;
let directory: string;

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });
beforeAll(async () => {
  engine = await TestEngine.open();
  agent = new TestAgent({ data: engine.directory, dockerSocket: engine.socket });
});
afterAll(async () => {
  agent.close();
  await engine.close();
});
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-transfer-'));
  chmodSync(directory, 0o755);
  mkdirSync(join(directory, 'source'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true });
});

const runIn = (path: string, script: string) =>
  execFileSync('sh', ['-ec', script], { cwd: join(directory, path), encoding: 'utf8' });

/** Copies the volume `old` to `new`. `alter` changes the source's replies. Resolves with the error. */
function copy(
  options: { runAsRoot?: RunAsRoot; source?: string; alter?: (reply: Reply) => Reply } = {},
): Promise<CopyProgress['error']> {
  const { runAsRoot, source = 'a', alter = (reply) => reply } = options;
  const exporter = new VolumeExporter({ root: join(directory, 'source'), runAsRoot, log });
  const send = async (request: object) => {
    const { transferId, offset } = request as { transferId: string; offset?: number };
    if (offset === undefined) return alter(await exporter.inspect('old', transferId));
    return alter(await exporter.read('old', transferId, offset));
  };
  const root = join(directory, 'target');
  const start = createVolumeImporter({ root, runAsRoot, log, connect: () => send });
  const volumes = [{ id: 'new', sourceId: 'old', mustExist: true }];
  return new Promise((resolve) =>
    start(
      { source: source as AgentId, volumes, isDryRun: false, getGrant: () => '' },
      ({ isDone, error }) => isDone && resolve(error),
    ),
  );
}

const withContent = (changes: object) => (reply: Reply) =>
  reply.content ? { content: { ...reply.content, ...changes } } : reply;

test("agents that are not root keep the owners of an image's volume, but only with an engine", async () => {
  runIn('source', CLOSED);
  vi.spyOn(process as Required<typeof process>, 'getuid').mockReturnValue(1234);
  expect(await copy()).toContain('run it as root, or give it a Docker engine');
  expect(await copy({ runAsRoot: agent.processes.runAsRoot })).toBeUndefined();
  expect(runIn('target/new', DESCRIBE)).toBe(runIn('source/old', DESCRIBE));
  expect(runIn('target', 'readlink new; stat -c %a .closed')).toBe('.closed/new\n1700\n');
});

test("the files of an account get that account's ids on the target", async () => {
  runIn('source', OF_ACCOUNT);
  expect(await copy({ alter: withContent({ account: 'bin' }) })).toBeUndefined();
  expect(runIn('target/new', 'stat -c %U:%G . file; cat file')).toBe('bin:bin\nbin:bin\ndata\n');
});

test.each<[string, string, Parameters<typeof copy>[0]]>([
  ['to spare', OF_ACCOUNT, { alter: withContent({ bytes: 2 ** 52 }) }],
  ['does not exist on this agent', OF_ACCOUNT, { alter: withContent({ account: 'no-such' }) }],
  ['has no directory', 'true', {}],
  ['from a joined host', `${OF_ACCOUNT}; chmod u+s old/file`, { source: 'n1-M01234567-S1' }],
  [
    "differ from the source's",
    OF_ACCOUNT,
    {
      alter: (reply) =>
        reply.digests ? { ...reply, digests: { ...reply.digests, listing: '' } } : reply,
    },
  ],
  [
    // The account reads the volume, so it cannot export a file that it has moved in after the check.
    'Permission denied',
    OF_ACCOUNT,
    {
      alter: (reply) => {
        if (existsSync(join(directory, 'inspected'))) runIn('source', 'umask 77; id > old/private');
        runIn('.', 'touch inspected');
        return reply;
      },
    },
  ],
])('a copy that fails with "%s" leaves no volume', async (message, prepare, options) => {
  runIn('source', prepare);
  expect(await copy(options)).toContain(message);
  expect(existsSync(join(directory, 'target/new'))).toBe(false);
});
