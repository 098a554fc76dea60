/** Stores, serves and fetches task files, with a real disk and real reader processes. */
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, it } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FileRequestBody, Granted } from '#protocol/tasks/spec/task-files.ts';
import { createLogger } from '../../basics/log.ts';
import { type Read, ReaderPool } from '../file-readers/reader-pool.ts';
import { VolumeExporter } from '../volume-transfer/exporter.ts';
import { ArtifactStore } from './artifact-store.ts';
import { requestArtifacts, withRetries } from './client.ts';
import { fetchInputs } from './inputs.ts';
import { RevocationChecker } from './revocation-checker.ts';
import { FileServer } from './server.ts';

const PIECE = limits.fileChunkBytes;
const seal = new Seal('secret');
const readers = new ReaderPool();
// Root may read everything.
const user = process.getuid?.() === 0 ? 'nobody' : undefined;
const grantOf = (granted: Granted, by = seal, untilMs = Number.MAX_SAFE_INTEGER) =>
  by.sign({ ...granted, agentId: 'a', untilMs });
const attempt = { to: 'attempt', attemptId: 't.1', user } as const;
const made = grantOf({ to: 'artifacts', submission: '1-1' });
let root: string;
let work: string;
let store: ArtifactStore;
let server: FileServer;
let readAttempts: string[];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-files-'));
  work = join(root, 'work');
  mkdirSync(work);
  for (const path of [root, work]) chmodSync(path, 0o755);
  store = new ArtifactStore(join(root, 'artifacts'));
  readAttempts = [];
  server = new FileServer({
    agentId: 'a',
    seal,
    store,
    readers,
    revocations: new RevocationChecker(async () => ({}), console),
    locate: () => ({}),
    volumes: root,
    exporter: new VolumeExporter({ root, log: createLogger({ level: 'silent', fields: {} }) }),
    getRoots: () => [work],
    expandPattern: (_, name) => name,
    onOutputRead: (attemptId) => readAttempts.push(attemptId),
  });
});
afterEach(() => rmSync(root, { recursive: true, force: true }));
afterAll(() => readers.close());

function write(name: string, content: string, mode = 0o644): void {
  writeFileSync(join(work, name), content);
  chmodSync(join(work, name), mode);
}
function keep(paths: string[], index = 1, stagedAtMs = 1): Promise<void> {
  const origin = {
    read: readers.forAccount(user),
    roots: [work],
    signal: new AbortController().signal,
  };
  return store.store({ paths, submission: '1-1', index, stagedAtMs }, origin);
}
function fetch(indices: string, asked: (question: FileRequestBody) => void = () => undefined) {
  const agents = [{ agentId: 'a', hostname: 'h', subject: 's', grant: made }];
  return fetchInputs(join(root, 'inputs'), {
    user: undefined,
    sources: ReadableStream.from([
      { taskId: 'map-1', name: 'map', indices, byIndex: true, agents },
    ]),
    connect: () => async (question) => {
      asked(question);
      return server.handle({ ...question, grant: made }, 'direct') as never;
    },
  });
}

it("serves nothing that the account cannot read, or that is outside the task's directories", async () => {
  write('closed', 'x', 0o000);
  write('../outside', 'x');
  symlinkSync('../outside', join(work, 'link'));
  const read = (path: string) =>
    server.handle({ do: 'read', grant: grantOf(attempt), path }, 'nats');
  await expect(read('closed')).rejects.toThrow('permission denied');
  await expect(keep(['closed'])).rejects.toThrow('permission denied');
  for (const path of ['link', '../outside', join(root, 'outside')])
    await expect(read(path)).rejects.toThrow('is outside');
  symlinkSync('..', join(work, 'above'));
  for (const pattern of ['link', 'lin*', 'above/outsid*'])
    await expect(keep([pattern])).rejects.toThrow('is outside');
});

it('serves a volume at its path in the task, but no volume that the grant does not name', async () => {
  for (const id of ['one', 'other']) {
    mkdirSync(join(root, id));
    chmodSync(join(root, id), 0o755);
    write(`../${id}/f`, id);
  }
  symlinkSync('../other/f', join(root, 'one/link'));
  // The mount point that a container leaves behind.
  mkdirSync(join(work, 'v'));
  const read = (at: string, path: string) => {
    const grant = grantOf({ ...attempt, volumes: [{ id: 'one', path: at }] });
    return server.handle({ do: 'read', grant, path }, 'nats');
  };
  for (const at of ['v', 'not/linked', '/data'])
    await expect(read(at, `${at}/f`)).resolves.toMatchObject({ size: 'one'.length });
  await expect(read('v', 'vf')).rejects.toThrow('no such file');
  for (const path of ['v/link', '../other/f'])
    await expect(read('v', path)).rejects.toThrow('is outside');
});

it.each([
  ['empty', { do: 'list', path: '.', grant: '' }],
  ['forged', { do: 'list', path: '.', grant: grantOf(attempt, new Seal('guess')) }],
  ['old', { do: 'list', path: '.', grant: grantOf(attempt, seal, 1) }],
  ['for other files', { do: 'list', path: '.', grant: made }],
  ['for HTTP alone', { do: 'listArtifacts', first: 0, last: 1, grant: made }],
])('refuses a grant that is %s', async (_, request) => {
  await expect(server.handle(request, 'nats')).rejects.toMatchObject({ code: 'AUTH_FAILED' });
});

it("a grant for output reads only that attempt's streams, and counts as their use", async () => {
  write('stdout', 'hi');
  const grant = grantOf({ to: 'output', attemptId: 't.1' });
  const ask = (request: FileRequestBody) => server.handle({ ...request, grant }, 'direct');
  for (const request of [
    { do: 'list', path: '.' },
    { do: 'read', path: 'stdout' },
    { do: 'readFiles', paths: ['stdout'] },
    { do: 'readOutput', stream: 'stdout' },
    { do: 'readStream', stream: 'stdout', attemptId: 't.2' },
    { do: 'listArtifacts', first: 0, last: 1 },
  ] satisfies FileRequestBody[])
    await expect(ask(request)).rejects.toMatchObject({ code: 'AUTH_FAILED' });
  expect(await ask({ do: 'readStream', stream: 'stdout' })).toMatchObject({ size: 2 });
  expect(readAttempts).toEqual(['t.1']);
});

it.each([
  [{ right: 'manage', role: 'lab' }, true],
  [{ right: 'operate' }, true],
  [{ right: 'manage', role: 'other' }, false],
] as const)("a role's manager who now has %j may read its output: %s", async (has, mayRead) => {
  const login = { owner: 'mia', grants: [{ to: 'mia', ...has }] };
  const checker = new RevocationChecker(async () => login, console);
  const grantee = { name: 'mia', asOperator: false, managedRole: 'lab' };
  expect((await checker.findRevocationReason(grantee)) === undefined).toBe(mayRead);
});

it('resumes an interrupted transfer, and restarts one whose partial file is torn', async () => {
  const content = 'abc'.repeat(PIECE);
  write('big', content);
  await keep(['b*']);
  const breakOff = () =>
    expect(
      fetch('1', (question) => {
        if ('offset' in question && question.offset! >= 2 * PIECE)
          throw new MesozooError('NO_AGENT', 'gone');
      }),
    ).rejects.toThrow('the files of map (map-1) cannot be fetched: gone');
  const dispatch = async () => {
    const pieces: number[] = [];
    const { merged } = await fetch(
      '1',
      (question) => 'offset' in question && pieces.push(question.offset! / PIECE),
    );
    expect(readFileSync(join(merged, 'big'), 'utf8') === content).toBe(true);
    // The lengths of the requests vary, so consecutive ones within a piece count once.
    return pieces.map(Math.floor).filter((piece, at, all) => piece !== all[at - 1]);
  };
  await breakOff();
  expect(await dispatch()).toEqual([2]);
  await breakOff();
  writeFileSync(join(root, 'inputs.part/by-task/map/1/big'), 'torn', { flag: 'r+' });
  expect(await dispatch()).toEqual([2, 0, 1, 2]);
});

it("stores the latest attempt's artifacts, and merges only paths without conflicts", async () => {
  for (const [index, stagedAtMs] of [
    [1, 1],
    [2, 1],
    [2, 3],
    [2, 2],
  ] as const) {
    for (const name of ['same', `own-${index}`]) write(name, `try ${stagedAtMs}`);
    await keep(['same', `own-${index}`], index, stagedAtMs);
  }
  const { byTask, merged } = await fetch('1-2');
  expect(readFileSync(join(byTask, 'map/2/same'), 'utf8')).toBe('try 3');
  expect(readdirSync(merged).sort()).toEqual(['own-1', 'own-2']);
});

it('reports missing, corrupt and expired artifacts', async () => {
  write('out', 'right');
  await keep(['out']);
  await expect(fetch('1-2')).rejects.toThrow('those of element 2 are no longer stored');
  const directories = store.toKeptDirectories((error) => expect.unreachable(error.message));
  expect(directories.list()).toEqual(['1-1']);
  const { sets } = await store.list('1-1', 1, 1);
  writeFileSync(join(root, 'artifacts/1-1/1', sets[0]!.files[0]!.sha256), 'wrong');
  await expect(fetch('1')).rejects.toThrow('out is damaged');
  directories.remove('1-1');
  await expect.poll(directories.list).toEqual([]);
  await expect(fetch('1')).rejects.toThrow('no longer stored');
});

it('retries a chunk that was corrupted in transit', async () => {
  const pieces = [1, 0].map((crc32) => ({ data: new Uint8Array(), crc32 }));
  expect(await withRetries(async () => pieces.shift()!, 60_000)).toMatchObject({ crc32: 0 });
});

it('stores artifacts once the name service knows their account again', async () => {
  write('out', 'result');
  const unknown = ['no-such-account'];
  const read: Read = (name, ...args) =>
    readers.forAccount(unknown.pop() ?? user, 'UNAVAILABLE')(name, ...args);
  await store.store(
    { paths: ['out'], submission: '1-1', index: 1, stagedAtMs: 1 },
    { read, roots: [work], signal: new AbortController().signal },
  );
  expect(readdirSync((await fetch('1')).merged)).toEqual(['out']);
});

it('waits longer for the host of artifacts than for its port', async () => {
  const request = (code: 'TIMEOUT' | 'CONNECTION_LOST') => {
    let failures = 3;
    const send = async () => (failures-- > 0 ? Promise.reject(new MesozooError(code, 'no')) : {});
    return requestArtifacts(send, 'the agent', new AbortController().signal, 0);
  };
  await expect(request('TIMEOUT')).resolves.toEqual({});
  await expect(request('CONNECTION_LOST')).rejects.toThrow('--http-host');
});

it('a user gets half of the concurrent requests, and an operator the reserve', async () => {
  const request = (name: string, allowance: 'share' | 'all') => {
    const grant = grantOf({ ...attempt, grantee: { name, asOperator: false, allowance } });
    const reply = server.handle({ do: 'read', grant, path: 'a', offset: 0, length: 1 }, 'direct');
    return reply.catch((error: MesozooError) => error.code === 'TOO_MANY_REQUESTS');
  };
  const countAdmitted = async (...user: Parameters<typeof request>) => {
    const replies = Array.from({ length: limits.concurrentFileRequests }, () => request(...user));
    return (await Promise.all(replies)).filter((isRefused) => isRefused !== true).length;
  };
  const counts = [
    countAdmitted('ada', 'share'),
    countAdmitted('eve', 'share'),
    countAdmitted('oli', 'all'),
  ];
  expect(await Promise.all(counts)).toEqual([16, 12, 4]);
  expect(await countAdmitted('eve', 'share')).toBe(16);
});
