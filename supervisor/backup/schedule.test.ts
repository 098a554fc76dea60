import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import { BackupScheduler, hashNewestSecret, SCHEDULE_FILE } from './schedule.ts';

const DAY_MS = 86_400_000;
const save = async (path: string) => writeFileSync(path, '');
const moveClock = (days: number) => vi.setSystemTime(Date.now() + days * DAY_MS);
const listCodes = (scheduler: BackupScheduler) => scheduler.inspect()?.map(({ code }) => code);

async function setUp() {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-schedule-')));
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(data.path, { recursive: true });
  });
  data.loadSecrets();
  data.openCluster(1);
  const kept = { keptSecretSha256: hashNewestSecret(data) };
  const schedule = (name: string, secrets: object = kept) => {
    mkdirSync(data.resolve(name));
    data.write(SCHEDULE_FILE, {
      directory: data.resolve(name),
      everySeconds: 86_400,
      keep: 3,
      ...secrets,
    });
    return data.resolve(name);
  };
  const restart = () =>
    new BackupScheduler(data, { warn: () => undefined }, new AbortController().signal);
  const [directory, scheduler] = [schedule('backups'), restart()];
  await scheduler.check(save);
  return { data, directory, scheduler, schedule, restart };
}

test('backups without their directory fail and become overdue, also across a restart', async () => {
  const { directory, scheduler, restart } = await setUp();
  rmSync(directory, { recursive: true });
  await scheduler.check(save);
  expect(listCodes(scheduler)).toEqual([]);
  await scheduler.check(save);
  expect(listCodes(scheduler)).toEqual(['BACKUP_FAILING']);
  moveClock(30);
  const next = restart();
  await next.check(save);
  expect(listCodes(next)).toBeUndefined();
  await next.check(save);
  expect(listCodes(next)).toEqual(['BACKUP_OVERDUE', 'BACKUP_FAILING']);
  mkdirSync(directory);
  await next.check(save);
  expect(listCodes(next)).toEqual([]);
});

test('a schedule whose backups lack secrets goes on saving, and is a problem until it is mended', async () => {
  const { data, scheduler, schedule } = await setUp();
  const check = async (name: string, secrets?: object) => {
    const directory = schedule(name, secrets);
    await scheduler.check(save);
    expect(readdirSync(directory)).toHaveLength(1);
    return scheduler.inspect()!.map(({ code, message }) => `${code} ${message}`);
  };
  expect(await check('bare', {})).toEqual([expect.stringMatching(/^BACKUP_FAILING .*passphrase/)]);
  expect(await check('old', { keptSecretSha256: '0' })).toEqual([
    expect.stringContaining('rotated'),
  ]);
  expect(await check('kept')).toEqual([]);
  mkdirSync(data.resolve('master-1/secrets'), { recursive: true });
  expect(await check('encrypted', { passphraseFile: '/passphrase' })).toEqual([]);
});

test('incomplete backups are a problem, follow the schedule, and displace no whole one', async () => {
  const { directory, scheduler } = await setUp();
  const listKinds = () => readdirSync(directory).map((name) => name.split('.').at(-1));
  const saveIncomplete = async (path: string) => {
    await save(`${path}.incomplete`);
    throw new Error('the backup lacks the task history');
  };
  const runDays = async (days: number, act: typeof save) => {
    for (let check = 0; check < 2 * days; check++) {
      moveClock(0.5);
      await scheduler.check(act);
    }
  };
  await runDays(2, saveIncomplete);
  expect(listKinds()).toEqual(['backup', 'incomplete', 'incomplete']);
  await runDays(3, saveIncomplete);
  expect(listKinds()).toEqual(['backup', 'incomplete', 'incomplete', 'incomplete']);
  expect(listCodes(scheduler)).toContain('BACKUP_FAILING');
  await runDays(1, save);
  expect(listCodes(scheduler)).toEqual([]);
  expect(listKinds()).toHaveLength(5);
  await runDays(2, save);
  expect(listKinds()).toEqual(['backup', 'backup', 'backup']);
});

test('a suspend is no problem, a hanging backup is, and another directory ends it', async () => {
  const { scheduler, schedule } = await setUp();
  moveClock(3);
  expect(listCodes(scheduler)).toEqual([]);
  const hang = vi.fn(() => new Promise(() => undefined));
  void scheduler.check(hang);
  await expect.poll(() => hang).toHaveBeenCalled();
  expect(listCodes(scheduler)).toEqual([]);
  vi.advanceTimersByTime(30_000);
  await scheduler.check(save);
  expect(listCodes(scheduler)).toEqual(['BACKUP_OVERDUE']);
  schedule('other');
  await scheduler.check(save);
  expect(listCodes(scheduler)).toEqual([]);
});

test.each([365, -365])(
  "a clock that is %i days off the file server's adds one backup",
  async (days) => {
    const { directory, scheduler } = await setUp();
    const [first] = readdirSync(directory);
    moveClock(days);
    for (let check = 0; check < 5; check++) {
      vi.advanceTimersByTime(10_000);
      await scheduler.check(save);
    }
    expect(readdirSync(directory)).toHaveLength(2);
    expect(readdirSync(directory)).toContain(first);
  },
);
