import { resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
import { parseUpOptions, toOptionName } from './options.ts';
import { pickSettings } from './settings.ts';
import {
  buildChildEnv,
  readFallbackVariables,
  type SettingKey,
  settingRows,
} from './settings-table.ts';

type Case = [given: string, saved: unknown, refused: string, childVariable?: string];

/** The type demands a case for each new setting. */
const cases: Record<SettingKey, Case> = {
  masters: ['3', 3, '0'],
  agents: ['0', 0, '101'],
  address: ['10.0.0.7', '10.0.0.7', 'two words'],
  isolation: ['none', 'none', 'some', 'MESOZOO_ISOLATION'],
  dockerSocket: ['docker.sock', resolve('docker.sock'), '', 'MESOZOO_DOCKER_SOCKET'],
  resources: ['licence:3', 'licence:3', 'licence', 'MESOZOO_RESOURCES'],
  attributes: ['rack:a', 'rack:a', 'rack', 'MESOZOO_ATTRIBUTES'],
  healthCheck: ['check', resolve('check'), '', 'MESOZOO_HEALTH_CHECK'],
  agentRemoveSeconds: ['60', 60, '0', 'MESOZOO_AGENT_REMOVE_SECONDS'],
  callHistoryMib: ['2048', 2048, '0', 'MESOZOO_CALL_HISTORY_MIB'],
  warningSecondsMax: ['0', 0, '86401', 'MESOZOO_WARNING_SECONDS_MAX'],
  proxyHost: ['0.0.0.0', '0.0.0.0', 'localhost', 'MESOZOO_PROXY_HOST'],
  dnsPort: ['0', 0, '65536', 'MESOZOO_DNS_PORT'],
  portOffset: ['100', 100, '0x3'],
  logLevel: ['warn', 'warn', 'loud'],
  nats: ['nats://a:4222', 'nats://a:4222', 'nats://anna:password@a'],
  zooCfg: ['zoo.cfg', resolve('zoo.cfg'), ''],
  zookeeperLogin: ['required', 'required', 'on', 'MESOZOO_ZOOKEEPER_LOGIN'],
  zookeeperAccounts: ['kafka,ada', 'kafka,ada', 'kafka,', 'MESOZOO_ZOOKEEPER_ACCOUNTS'],
  znodeDataMib: ['64', 64, '0', 'MESOZOO_ZNODE_DATA_MIB'],
  credentials: ['file:///etc/logins', '/etc/logins', '', 'MESOZOO_CREDENTIALS'],
  anonymous: ['on', 'on', 'yes'],
};

describe.each(settingRows)('the setting $key', ({ key }) => {
  const [given, saved, refused, childVariable] = cases[key];

  test('is saved, and reaches the children only in its own variable', () => {
    const settings = pickSettings({ [key]: given });
    expect(settings).toEqual({ [key]: saved });
    expect(buildChildEnv(parseUpOptions(settings))).toEqual(
      childVariable === undefined ? {} : { [childVariable]: String(saved) },
    );
  });

  test('is refused by the name of its option', () => {
    expect(() => pickSettings({ [key]: refused })).toThrow(`--${toOptionName(key)}: `);
  });
});

test('a setting without `since` is one that release 1.3 had', () => {
  const known = settingRows.filter(({ since }) => since === undefined).map(({ key }) => key);
  expect(known.sort().join(' ')).toBe(
    'address agentRemoveSeconds agents anonymous attributes credentials dnsPort dockerSocket healthCheck isolation logLevel masters nats portOffset proxyHost resources warningSecondsMax zooCfg',
  );
});

test('an error does not repeat the password in an address', () => {
  expect(() => pickSettings({ nats: 'nats://anna:password@a' })).toThrow(/option may have$/);
});

test('"off" is not taken for a path', () => {
  expect(pickSettings({ dockerSocket: 'off' })).toEqual({ dockerSocket: 'off' });
});

test('the supervisor reads only the variables whose values it needs itself', () => {
  const env = { MESOZOO_ANONYMOUS: 'on', MESOZOO_DNS_PORT: '53', MESOZOO_ISOLATION: 'none' };
  expect(readFallbackVariables(env)).toEqual({ anonymous: 'on', dnsPort: '53' });
});
