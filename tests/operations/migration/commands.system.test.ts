import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { unpackSample } from '#supervisor/migration/testing/samples.ts';
import { WireConnection } from '../../zookeeper/wire/connection.ts';
import { openShell } from '../shell.ts';

const UP = 'mesozoo up --detach --no-example --coords 1 --masters 1 --agents 0';

test('a cluster serves an imported tree with its sessions, even below a read-only root', async () => {
  const [first, second] = [await openShell(), await openShell()];
  const { sessions, lastZxid } = unpackSample('torn-snappy-3.8', join(first.directory, 'sample'));
  await first.run(`${UP} && mesozoo zk create /own && mesozoo zk acl / world:anyone:r`);
  expect(await first.fail('mesozoo zk import sample')).toContain('already running');
  await first.run('mesozoo down && mesozoo zk import sample');
  await first.run(`mesozoo zk export ${second.directory}/export && ${UP}`);
  await second.run(`mesozoo zk import export --coords 1 && ${UP}`);

  const port = 2181 + second.portOffset;
  const connection = await WireConnection.open({ host: '127.0.0.1', port });
  onTestFinished(() => connection.drop());
  const sessionId = BigInt(sessions[0]!.id);
  const password = Buffer.from(sessions[0]!.password, 'base64');
  connection.sendConnectRequest({
    sessionId,
    password,
    lastZxidSeen: BigInt(lastZxid),
    timeoutMs: 40_000,
  });
  expect(await connection.next(60_000)).toMatchObject({ welcome: { sessionId } });

  const diff = `mesozoo zk diff 127.0.0.1:${2181 + first.portOffset} 127.0.0.1:${port}`;
  await second.run(`${diff} --path /data && mesozoo zk set /own changed`);
  const output = await second.fail(`${diff} --ignore-stat`);
  expect(output).toContain('/own: different data\n');
  expect(output).toContain('/acl/auth: unreadable on');
}, 300_000);
