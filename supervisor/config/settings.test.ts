import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { createClusterRecord, DataDirectory } from './data-directory.ts';
import { isEmpty } from './replacement.ts';
import { changeSettings, readSettingsFile, SETTINGS_FILE, writeSettingsFile } from './settings.ts';

let data: DataDirectory;
beforeEach(() => {
  data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-settings-')));
  return () => rmSync(data.path, { recursive: true });
});

test('options change and unset settings, and those of one start are not kept', () => {
  const saved = { masters: 1, agents: 3, logLevel: 'debug' };
  const options = { agents: '2', zooCfg: 'zoo.cfg', dockerSocket: 'off', unset: 'log-level,nats' };
  writeSettingsFile(data, changeSettings(saved, { ...options, detach: true, coords: '1' }));
  expect(data.read(SETTINGS_FILE)).toEqual({
    masters: 1,
    agents: 2,
    'zoo-cfg': resolve('zoo.cfg'),
    'docker-socket': 'off',
  });
  expect(() => changeSettings({}, { unset: 'helth-check' })).toThrow('health-check');
  expect(() => changeSettings({}, { unset: 'agents', agents: '1' })).toThrow('not both');
});

test('the settings in the second file of release 1.4 apply, and move at the next change', () => {
  data.write('cluster.json', { ...createClusterRecord([1]), version: '1.4.0' });
  data.write(SETTINGS_FILE, { masters: 1 });
  data.write('settings-1.4.json', { 'zookeeper-login': 'required', 'znode-data-mib': 64 });
  const settings = readSettingsFile(data)!;
  expect(settings).toEqual({ masters: 1, zookeeperLogin: 'required', znodeDataMib: 64 });
  writeSettingsFile(data, changeSettings(settings, { unset: 'zookeeper-login' }));
  expect(data.read(SETTINGS_FILE)).toEqual({ masters: 1, 'znode-data-mib': 64 });
  expect(readSettingsFile(data)).toEqual({ masters: 1, znodeDataMib: 64 });
});

test('the settings in the second file of release 1.5 apply, and move at the next change', () => {
  data.write('cluster.json', { ...createClusterRecord([1]), version: '1.5.0' });
  data.write(SETTINGS_FILE, { masters: 1 });
  data.write('settings-1.5.json', { 'zookeeper-accounts': 'kafka' });
  const settings = readSettingsFile(data)!;
  expect(settings).toEqual({ masters: 1, zookeeperAccounts: 'kafka' });
  writeSettingsFile(data, settings);
  expect(data.read(SETTINGS_FILE)).toEqual({ masters: 1, 'zookeeper-accounts': 'kafka' });
  expect(data.read('settings-1.5.json')).toBeUndefined();
});

test('the old spellings that release 1.4 has saved are converted', () => {
  data.write(SETTINGS_FILE, { agents: 2, anonymous: 'auto', 'container-mounts': '/srv' });
  expect(readSettingsFile(data)).toEqual({ agents: 2, anonymous: 'off' });
  expect(() => changeSettings({}, { anonymous: 'auto' })).toThrow('--anonymous');
});

test('a file written by hand may have relative paths, and admits a restore', () => {
  data.write(SETTINGS_FILE, { 'zoo-cfg': 'zoo.cfg', 'port-offset': '100' });
  expect(readSettingsFile(data)).toEqual({ zooCfg: data.resolve('zoo.cfg'), portOffset: 100 });
  expect(isEmpty(data)).toBe(true);
});

test.each([
  ['', 'JSON object'],
  ['{"masters": 1', 'JSON object'],
  ['[]', 'JSON object'],
  ['{"detach": "yes"}', 'not a setting'],
  ['{"masters": 0}', 'from 1 to 9'],
  ['{"nats": "nats://ada:hidden@host"}', 'without a login'],
])('the file %j is refused', (text, reason) => {
  data.writeText(SETTINGS_FILE, text);
  const pattern = `^(?!.*hidden)${data.resolve(SETTINGS_FILE)} is invalid .*${reason}.*correct it`;
  expect(() => readSettingsFile(data)).toThrow(new RegExp(pattern));
});
