/** Copies from a real directory, through the agent's file operations. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { operations } from '#runtime/agent/file-readers/operations.ts';
import type { FileRequester } from '#runtime/agent/task-files/client.ts';
import { copyTo } from './copy.ts';

const MODEL = randomBytes(6 << 20);
const LATE_OFFSET = 4 << 20;
let work: string;
let out: string;
let reports: string[];

beforeEach(() => {
  [work, out] = ['work', 'out'].map((name) => mkdtempSync(join(tmpdir(), `mesozoo-${name}-`))) as [
    string,
    string,
  ];
  reports = [];
  writeFileSync(join(work, 'model'), MODEL);
  utimesSync(join(work, 'model'), 1, 1);
});
afterEach(() => {
  for (const directory of [work, out]) rmSync(directory, { recursive: true });
});

/** `interfere` runs once, in the middle of a large file. The later reads wait for it. */
function copy(path: string, interfere: () => unknown = () => undefined) {
  const offsets: number[] = [];
  let interfering: Promise<unknown> | undefined;
  const requestFile: FileRequester = async (request) => {
    if (request.do === 'list') return operations.list([work], request.path, request.after) as never;
    if (request.do === 'readFiles')
      return operations.readFiles([work], request.paths, 1 << 20) as never;
    if (request.do !== 'read') throw new Error(`unexpected request ${request.do}`);
    const { offset = 0, length = 1 } = request;
    if (length > 1) offsets.push(offset);
    if (offset >= LATE_OFFSET) interfering ??= Promise.try(interfere);
    if (offset >= LATE_OFFSET) await interfering;
    return operations.read([work], request.path, offset, length) as never;
  };
  const report = (text: string) => reports.push(text);
  return copyTo({ taskId: 't', requestFile, path }, join(out, path), report).then(() => offsets);
}

/** Leaves a partial file that seems to be of the process with this pid. */
async function leavePartialFile(pid: number, host?: string): Promise<string> {
  await expect(copy('model', () => Promise.reject(new Error('cut')))).rejects.toThrow('cut');
  const [name] = readdirSync(out);
  const [prefix, version, ownHost] = name!.split('-');
  const path = join(out, `${prefix}-${version}-${host ?? ownHost}-${pid}.part`);
  renameSync(join(out, name!), path);
  return path;
}

const isWhole = () => readFileSync(join(out, 'model')).equals(MODEL);

it('resumes the partial file of a process that has gone', async () => {
  await leavePartialFile(spawnSync('true').pid);
  expect((await copy('model'))[0]).toBeGreaterThanOrEqual(LATE_OFFSET);
  expect([readdirSync(out), isWhole()]).toEqual([['model'], true]);
});

it.each([undefined, 'other'])('leaves alone a running copy on the host %s', async (host) => {
  const path = await leavePartialFile(process.ppid, host);
  const before = readFileSync(path);
  expect((await copy('model'))[0]).toBe(0);
  expect([readFileSync(path).equals(before), isWhole()]).toEqual([true, true]);
});

it("resumes another host's partial file that has not grown for long", async () => {
  utimesSync(await leavePartialFile(process.ppid, 'other'), 1, 1);
  expect((await copy('model'))[0]).toBeGreaterThanOrEqual(LATE_OFFSET);
  expect([readdirSync(out), isWhole()]).toEqual([['model'], true]);
});

it('stops, and damages nothing, if another copy has finished its partial file', async () => {
  const finish = async () => {
    await expect.poll(() => readdirSync(out)).toHaveLength(1);
    const part = join(out, readdirSync(out)[0]!);
    writeFileSync(part, MODEL);
    renameSync(part, join(out, 'model'));
  };
  await expect(copy('model', finish)).rejects.toThrow('another cp has taken it over');
  expect(isWhole()).toBe(true);
});

it('fails for a file that is replaced meanwhile, and leaves nothing', async () => {
  const replace = () => {
    writeFileSync(join(work, 'new'), randomBytes(MODEL.length));
    renameSync(join(work, 'new'), join(work, 'model'));
  };
  await expect(copy('model', replace)).rejects.toThrow('was rewritten');
  expect(readdirSync(out)).toEqual([]);
});

it('copies the beginning of a file that grows meanwhile', async () => {
  await copy('model', () => appendFileSync(join(work, 'model'), 'more'));
  expect([isWhole(), reports]).toEqual([true, ['model changed while it was being copied']]);
});

it('copies every name in UTF-8, and fails for the others', async () => {
  const valid = ['-a', 'a\nb', '..\n', 'caf\uFFFD', 'caf\\xE9', '\uFEFFmark', 'x'.repeat(255)];
  mkdirSync(join(work, 'r'));
  for (const name of valid) writeFileSync(join(work, 'r', name), name);
  writeFileSync(Buffer.from(join(work, 'r/caf\xE9'), 'latin1'), 'latin');
  mkdirSync(Buffer.from(join(work, 'r/d\xFF'), 'latin1'));
  await expect(copy('r')).rejects.toThrow('the copy is incomplete');
  expect(reports).toEqual([
    expect.stringContaining('r/caf\\xE9: its name is not UTF-8'),
    expect.stringContaining('r/d\\xFF: its name is not UTF-8'),
  ]);
  expect(valid.map((name) => readFileSync(join(out, 'r', name), 'utf8'))).toEqual(valid);
});
