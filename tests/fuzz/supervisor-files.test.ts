/** The supervisor's files in the data directory, and its registry of hosts. */
import { generateKeyPairSync } from 'node:crypto';
import { Seal } from '#actors/shared/auth/seal.ts';
import { followKeyring } from '#runtime/auth/secrets-file.ts';
import { readSchedule } from '#supervisor/backup/schedule.ts';
import { readCrashReason } from '#supervisor/children/log-file.ts';
import { createClusterRecord, DataDirectory } from '#supervisor/config/data-directory.ts';
import { installSecret } from '#supervisor/config/keyring.ts';
import { buildHostStatus } from '#supervisor/hosts/join/client.ts';
import { loadOrCreateKey, readAgentOnlyEnv } from '#supervisor/hosts/model/enrollment.ts';
import { createEmptyRegistry, parseRegistry } from '#supervisor/hosts/registry/store.ts';
import { readCachedUsers } from '#supervisor/logins/login-manager.ts';
import { NatsConfiguration } from '#supervisor/nats/configuration.ts';
import { openServerLogins } from '#supervisor/nats/server-logins.ts';
import { createScratchDirectory, fuzz } from './fuzzer.ts';

const { directory, write } = createScratchDirectory();
const data = new DataDirectory(directory);
const secrets = { coord: 's_1', master: 's_2', agent: 's_3', client: 's_4', system: 's_5' };
const server = { id: 'one-1', address: '10.0.0.1', portOffset: 0, publicKey: 'k'.repeat(43) };
const child = { name: 'coord-1', pid: 12, startedAt: '345' };
const user = {
  account: 'a',
  groups: ['g'],
  nonce: 'n',
  isOperator: false,
  addedAtMs: 1,
};
const login = { user: 'a', password: 'b', permissions: { publish: ['a'], subscribe: [] } };

/** Skips the writes, each of which would wait for the disk. */
class ReadOnlyDirectory extends DataDirectory {
  override writeText = () => undefined;
}

const files: Record<string, [sample: object | string, read: (path: string) => unknown]> = {
  'cluster.json': [{ ...createClusterRecord([1, 2]), clusterId: 'c-1' }, () => data.readCluster()],
  'coords.json': [{ present: [1, 4], lastNumber: 4, joining: 4 }, () => data.readCoords()],
  'secrets.json': [secrets, () => data.loadSecrets()],
  'processes.json': [
    { supervisor: child, portOffset: 1, children: [child] },
    () => data.readProcesses(),
  ],
  'backup.json': [{ directory: '/b', everySeconds: 60, keep: 3 }, () => readSchedule(data)],
  'host.json': [
    { ...server, name: 'one', servers: [server], version: 1, hostSecret: 's' },
    () => readAgentOnlyEnv(data),
  ],
  'tls/key.pem': [
    generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
    () => loadOrCreateKey(data),
  ],
  'nats/users.json': [[['alice', user]], () => readCachedUsers(data)],
  'nats/sections.json': [
    {
      users: { logins: [login] },
      hosts: { outer: { settings: { host: '::', port: 4223 }, logins: [] } },
    },
    () => new NatsConfiguration(new ReadOnlyDirectory(directory), secrets).write(),
  ],
  'nats/server-logins.json': [
    { coord: login, master: login, agent: login },
    () => openServerLogins(data, true),
  ],
  'reread/secrets.json': [
    installSecret(secrets, 'id', 's_6'),
    (path) => new Seal(followKeyring(path, 's_5')).deriveName('a'),
  ],
  'logs/coord-1.log': [{ level: 'fatal', code: 'DISK_FULL', reason: 'full' }, readCrashReason],
};

for (const [name, [sample, read]] of Object.entries(files))
  fuzz({
    [name]: {
      samples: [sample],
      parse: (bytes) => read(write(name, bytes)),
      errors: ['WRONG_DATA_DIRECTORY', 'UNSUPPORTED_FORMAT'],
      runs: 60,
    },
  });

const host = { ...server, name: 'one', isTrusted: true, coords: [1], masters: 1, agents: 1 };
fuzz({
  'the host registry': {
    samples: [{ ...createEmptyRegistry(), hosts: [host] }],
    parse: (bytes) => buildHostStatus(parseRegistry(bytes, 1), server.publicKey),
    errors: ['INTERNAL'],
  },
});
