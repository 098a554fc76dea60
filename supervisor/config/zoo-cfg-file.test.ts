import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  assertClientPortsFree,
  checkPorts,
  formatAddressLines,
  getMemberPorts,
  loopback,
} from './member-ports.ts';
import { readZooCfgFile } from './zoo-cfg-file.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-zoo-cfg-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

function readConfig(text: string, hasExternalNats = false) {
  const path = join(directory, 'zoo.cfg');
  writeFileSync(path, text);
  return readZooCfgFile(path, hasExternalNats);
}

it('a key without effect is reported with its line and a suggestion', () => {
  const { warnings } = readConfig('initLimit=5\ntickTme=2000\n');
  expect(warnings[0]).toMatch(/^zoo.cfg line 1: initLimit has no effect: the quorum runs Paxos/);
  expect(warnings[1]).toBe(
    'zoo.cfg line 2: tickTme has no effect: ZooKeeper has no such key. Did you mean "tickTime"?',
  );
});

it('members get consecutive ports, or those of their server lines', () => {
  expect([1, 2, 3].map((member) => getMemberPorts(member, 0).client)).toEqual([2181, 2182, 2183]);
  expect(getMemberPorts(2, 0)).toEqual({
    client: 2182,
    secure: undefined,
    admin: 8182,
    metrics: undefined,
  });
  expect(getMemberPorts(2, 100, readConfig('clientPort=3000')).client).toBe(3101);
  expect(getMemberPorts(2, 0, readConfig('server.2=a:1:2;2999')).client).toBe(2999);
});

it('all ports of a zoo.cfg are shifted equally for each member', () => {
  const file = {
    ports: { client: 3000, secure: 3100, admin: 3200, metrics: 3300 },
    clientPorts: new Map<number, number>(),
  };
  expect(getMemberPorts(3, 20, file)).toEqual({
    client: 3022,
    secure: 3122,
    admin: 3222,
    metrics: 3322,
  });
  expect(getMemberPorts(1, 0, readConfig('admin.enableServer=false')).admin).toBeUndefined();
});

it('a port conflict between members is rejected, naming both keys', () => {
  const file = readConfig('clientPort=3000\nadmin.serverPort=3001');
  const ports = [1, 2].map((member) => [member, getMemberPorts(member, 0, file)] as const);
  expect(() => checkPorts(ports)).toThrow(
    'port 3001 would be both admin.serverPort of coord-1 and clientPort of coord-2',
  );
});

describe('the client address', () => {
  it('is shown as configured, or as loopback for a wildcard', () => {
    const format = (text: string) => {
      const file = readConfig(`${text}\nadmin.serverPort=3200`);
      return formatAddressLines([getMemberPorts(1, 0, file)], file.hosts);
    };
    expect(format('clientPortAddress=192.0.2.1')).toEqual([
      'ZooKeeper clients: 192.0.2.1:2181',
      'ZooKeeper admin commands: http://192.0.2.1:3200/commands',
    ]);
    expect(format('clientPortAddress=0.0.0.0')[0]).toBe('ZooKeeper clients: 127.0.0.1:2181');
    expect(format('clientPortAddress=::1\nadmin.serverAddress=127.0.0.1')).toEqual([
      'ZooKeeper clients: [::1]:2181',
      'ZooKeeper admin commands: http://127.0.0.1:3200/commands',
    ]);
    expect(formatAddressLines([getMemberPorts(1, 0), getMemberPorts(2, 0)], loopback)[0]).toBe(
      'ZooKeeper clients: 127.0.0.1:2181,127.0.0.1:2182',
    );
  });

  it('must be free, or clients would reach another program', async () => {
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address() as AddressInfo;
    const ports = { ...getMemberPorts(1, 0), client: port };
    await expect(assertClientPortsFree([ports], loopback)).rejects.toMatchObject({
      code: 'PORT_TAKEN',
      message: expect.stringMatching(
        `^cannot listen for ZooKeeper clients on 127.0.0.1:${port} \\(EADDRINUSE\\): stop the process that uses it`,
      ) as string,
    });
    other.close();
    await once(other, 'close');
    await assertClientPortsFree([ports], loopback);
  });

  it('must be an address of this host', async () => {
    const file = readConfig('clientPortAddress=192.0.2.1');
    await expect(assertClientPortsFree([getMemberPorts(1, 0, file)], file.hosts)).rejects.toThrow(
      '192.0.2.1:2181 (EADDRNOTAVAIL): set another clientPortAddress',
    );
  });
});

const TLS = 'secureClientPort=3100\nssl.keyStore.location=/nowhere.jks';

it('an unreadable key store is reported before anything starts', () => {
  for (const port of ['clientPort=3000', 'server.1=a:1:2;3000'])
    expect(() => readConfig(`${port}\n${TLS}`)).toThrow(
      /^zoo.cfg: ssl.keyStore.location: .*nowhere.jks/,
    );
});

it('a file that admits only TLS clients is refused, because the plaintext port would open', () => {
  expect(() => readConfig(TLS)).toThrow('secureClientPort without clientPort');
});

it.each(['sslQuorum', 'quorum.auth.serverRequireSasl', 'quorum.auth.learnerRequireSasl'])(
  '%s is refused only on an external NATS server, which may not obey it',
  (key) => {
    expect(() => readConfig(`${key}=true`, true)).toThrow(`line 1: ${key}: the coords talk`);
    expect(readConfig(`${key}=false`, true).warnings).toHaveLength(1);
    expect(readConfig(`${key}=true`).warnings).toHaveLength(1);
  },
);

it('a JAAS file without users is reported before anything starts', () => {
  const jaas = join(directory, 'jaas.conf');
  writeFileSync(jaas, 'Server { x.Y required; };');
  expect(() => readConfig(`java.security.auth.login.config=${jaas}`)).toThrow(
    /^zoo.cfg: java.security.auth.login.config: .*jaas.conf: the section "Server" has no user_NAME/,
  );
});

it('a missing file is reported with the name of the option', () => {
  expect(() => readZooCfgFile(join(directory, 'nowhere'))).toThrow(/^--zoo-cfg: .*nowhere/);
});
