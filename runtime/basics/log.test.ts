import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createLogger } from './log.ts';
import { LOG_BYTES_MAX } from './log-file.ts';
import { QUEUED_CHARACTERS_MAX } from './log-writer.ts';

function setUp() {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-log-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const directory = join(root, 'logs');
  const file = join(directory, 'log');
  const read = (suffix = '') =>
    readFileSync(file + suffix, 'utf8')
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
  return {
    directory,
    file,
    read,
    log: createLogger({ level: 'info', file, fields: { actor: 'a' } }),
  };
}

it('no line has a key twice, and no value is lost', async () => {
  const { log, file, read } = setUp();
  const fields: Record<string, unknown> = { message: 'm', level: 1, time: 2, pid: -3, epoch: 5 };
  log.child({ epoch: 4, actor: 'a' }).child({ epoch: 4 }).warn('refused', fields);
  await expect.poll(() => read()).toHaveLength(1);
  const [line] = read();
  expect(readFileSync(file, 'utf8')).toBe(`${JSON.stringify(line)}\n`);
  expect(line).toEqual({
    ...{ level: 'warn', time: expect.any(String), pid: process.pid, message: 'refused' },
    ...{ actor: 'a', epoch: 4, _message: 'm', _level: 1, _time: 2, _pid: -3, _epoch: 5 },
  });
});

it('a log rotates in place into a bounded number of files, without a gap', async () => {
  const { log, directory, file, read } = setUp();
  log.info('started');
  await expect.poll(() => read()).toHaveLength(1);
  const { ino } = statSync(file);
  const text = 'x'.repeat(LOG_BYTES_MAX / 2);
  for (let index = 0; index < 9; index += 1) {
    log.info('line', { index, text });
    await expect.poll(() => read().at(-1).index).toBe(index);
  }
  expect(readdirSync(directory)).toEqual(['log', 'log.1', 'log.2', 'log.3']);
  const lines = ['.3', '.2', '.1', ''].flatMap((suffix) => read(suffix));
  expect(lines.map(({ index }) => index)).toEqual([2, 3, 4, 5, 6, 7, 8]);
  expect(statSync(file).ino).toBe(ino);
  expect(statSync(`${file}.1`).mode & 0o777).toBe(0o600);
});

it('a log that was deleted, or moved away and is full, is created again', async () => {
  const { log, directory, file, read } = setUp();
  log.info('one');
  await expect.poll(() => read()).toHaveLength(1);
  rmSync(directory, { recursive: true });
  log.info('two');
  await expect.poll(() => read()).toMatchObject([{ message: 'two' }]);
  truncateSync(file, LOG_BYTES_MAX);
  renameSync(file, `${file}.moved`);
  log.info('three');
  await expect.poll(() => read()).toMatchObject([{ message: 'three' }]);
});

it('lines that cannot be written are counted, and reported when the log works again', async () => {
  const { log, directory, read } = setUp();
  writeFileSync(directory, '');
  log.info('one');
  log.child({}).error('two');
  await expect.poll(log.getLosses).toEqual({ droppedLines: 2, writeError: 'EEXIST' });
  rmSync(directory);
  await expect.poll(log.getLosses).toEqual({ droppedLines: 2 });
  log.info('three');
  await expect
    .poll(() => read())
    .toMatchObject([{ message: 'log lines dropped', count: 2 }, { message: 'three' }]);
});

it('a full queue drops its oldest lines', async () => {
  const { log, read } = setUp();
  const text = 'x'.repeat(QUEUED_CHARACTERS_MAX / 2);
  for (let index = 0; index < 5; index += 1) log.info('line', { index, text });
  expect(log.getLosses()).toEqual({ droppedLines: 3, writeError: 'STALLED' });
  await expect.poll(log.getLosses).toEqual({ droppedLines: 3 });
  expect(read()).toMatchObject([{ count: 3, code: 'STALLED' }, { index: 3 }, { index: 4 }]);
});

it('a full disk throws nothing', async () => {
  const log = createLogger({ level: 'info', file: '/dev/full', fields: {} });
  log.info('one');
  await expect.poll(log.getLosses).toEqual({ droppedLines: 1, writeError: 'ENOSPC' });
});
