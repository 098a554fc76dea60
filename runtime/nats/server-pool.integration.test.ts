/** Servers that are not clustered behave like those whose routes are missing. */
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { startNatsServer, testSecrets } from '#tests/support/nats-server.ts';
import { connectCluster } from './client-connection.ts';

test('a client follows the leader to a server that was down at first, and back', {
  timeout: 120_000,
}, async () => {
  const [first, second] = await Promise.all([startNatsServer(), startNatsServer()]);
  for (const server of [first, second]) onTestFinished(() => server.stop());
  second.signal('SIGKILL');
  const client = await connectCluster(
    { url: `${first.url},${second.url}`, cluster: 'mz' },
    undefined,
    { timeoutMs: 30_000 },
  );
  onTestFinished(() => client.close());
  await second.restart();
  for (const { url } of [second, first]) {
    const leader = await connect({ servers: url, user: 'master', pass: testSecrets.master });
    onTestFinished(() => leader.close());
    const [, kills] = ['$SRV.PING.mesozoo-tasks', 'mz.task.kill'].map((subject) =>
      leader.subscribe(subject, {
        callback: (_, message) => message.respond(JSON.stringify({ url })),
      }),
    );
    await leader.flush();
    const options = { retryTimeoutMs: 50_000, deadlineMs: 20_000, idempotent: false };
    expect(await client.call('task.kill', { taskId: 'a' }, options)).toEqual({ url });
    expect(kills!.getReceived()).toBe(1);
    // A request is not lost in the midst of a switch either.
    client.ports.transport.servers!.switchTo(new URL(url).host);
    expect(await client.call('task.kill', { taskId: 'a' }, options)).toEqual({ url });
    await leader.drain();
  }
});
