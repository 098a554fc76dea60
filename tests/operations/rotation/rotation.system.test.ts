/** The commands of docs/operations/certificates.md, on one host under load. */
import { expect, onTestFinished, test } from 'vitest';
import { ZooKeeperReader } from '#supervisor/migration/zookeeper-reader.ts';
import { useLatestNats } from '../../hosts/latest-nats.ts';
import { requestSubject } from '../../support/any-subject.ts';
import { openShell } from '../shell.ts';
import {
  connectTo,
  expectSecrets,
  getData,
  getZooKeeperAddress,
  startLoad,
  submitWithSecret,
  useStoredLogin,
} from './checks.ts';

await useLatestNats();

test('a rotation refuses all old secrets, restarts nothing, and fails no operation', async () => {
  const host = await openShell();
  const { run, runGuide } = host;
  const data = getData(host);
  await run('mesozoo up --detach --no-example --coords 1 --masters 1 --anonymous off');
  await run('mesozoo user add ada && echo a long passphrase > passphrase');
  await run(submitWithSecret('-d --name running', 'until [ -e end ]; do sleep 0.5; done; '));
  await run(submitWithSecret('-d --name queued --hold'));
  const [old, processes] = [data.loadSecrets(), data.readProcesses()];
  await expectSecrets(host, old, 'accepted');
  const connection = await connectTo(host);
  const request = (subject: string, body: object) => requestSubject(connection, subject, body);
  const getPassword = async () =>
    (await connection.call('user.password', { name: 'ada' })).password;
  const firstPassword = await getPassword();
  const stopLoad = await startLoad(host);
  const digest = `system:${old.system}`;
  const { sessionId, ownerSubject } = await request('mz.session.open', {
    timeoutMs: 60_000,
    auth: [{ scheme: 'digest', auth: digest }],
  });
  const readInSession = () => request(`${ownerSubject}.get`, { sessionId, path: '/' });
  const reader = new ZooKeeperReader(getZooKeeperAddress(host));
  onTestFinished(() => reader.close());
  await reader.open([digest]);
  await Promise.all([readInSession(), reader.read('/')]);

  await runGuide('operations/certificates.md', 'Rotate\n');
  await expect(readInSession()).rejects.toMatchObject({ code: 'SESSION_MOVED' });
  await expect(reader.read('/')).rejects.toThrow();
  await stopLoad();
  await expectSecrets(host, old, 'refused');
  expect(await getPassword()).not.toBe(firstPassword);

  expect(await host.fail('mesozoo user password ada --next')).toContain('no rotation is prepared');
  const useOld = await useStoredLogin(host, 'ada', `ada:${await getPassword()}`);
  await run('mesozoo rotate --prepare');
  await useOld();
  const useNext = await useStoredLogin(host, 'ada', await run('mesozoo user password ada --next'));
  const stopSecondLoad = await startLoad(host, useNext);
  await runGuide('operations/certificates.md', 'Give clients time');
  await stopSecondLoad();
  await expect(useOld()).rejects.toThrow();
  await expectSecrets(host, data.loadSecrets(), 'accepted');
  await run('touch end && mesozoo release queued && mesozoo wait running queued');
  expect(data.readProcesses()).toEqual(processes);
}, 240_000);

test('a join token from during a rotation is refused, and one from after it admits a host', async () => {
  const [{ run }, second] = [await openShell(), await openShell()];
  const invite = async () =>
    JSON.parse(await run('mesozoo host invite --json --master --address 127.0.0.1 2>/dev/null'))
      .token;
  await run('mesozoo up --detach --no-example --coords 1 --masters 1');
  await run('mesozoo rotate --prepare');
  const token = await invite();
  await run('mesozoo rotate');
  // Without an open token, nothing would listen on the join port.
  const later = await invite();
  expect(await second.fail(`mesozoo join ${token} --no-link`)).toContain('has revoked it');
  await second.run(`mesozoo join ${later} --no-link`);
}, 240_000);
