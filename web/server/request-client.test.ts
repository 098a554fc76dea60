import { expect, test } from 'vitest';
import { VirtualWorld } from '../../actors/testing/virtual-world.ts';
import { createSubjects } from '../../protocol/nats/subjects.ts';
import { RequestClient } from './request-client.ts';

/** Sends a request to the agent of the joined host `gpu1`, which replies with `text`. */
async function requestFromHost(text: string) {
  const world = new VirtualWorld();
  const ports = world.ports('master');
  const agent = world.ports('agent').transport;
  const subject = createSubjects('mz').filesAt('gpu1-M0123abcd-S0');
  let inbox = '';
  agent.subscribe(subject, ({ reply }) => {
    inbox = reply!.replace(ports.transport.inbox, '');
    agent.publish(reply!, Buffer.from(text));
  });
  const pending = new RequestClient({ ...ports, cluster: 'mz' }).send(subject, {}, 1_000);
  world.run(2_000);
  return { response: JSON.parse(await pending), inbox };
}

test('a request to a joined host uses an inbox that the host may publish to', async () => {
  expect(await requestFromHost('{"size":1}')).toEqual({
    response: { size: 1 },
    inbox: expect.stringMatching(/^\.at\.gpu1\./),
  });
});

test.each(['', 'null', '{"size":1} and more'])(
  'an invalid reply %j is not relayed',
  async (text) => {
    expect((await requestFromHost(text)).response).toMatchObject({ error: { code: 'INTERNAL' } });
  },
);

test('a joined host cannot derive the inboxes of other requests', async () => {
  const world = new VirtualWorld();
  const ports = world.ports('master');
  const { transport } = world.ports('others');
  const requests = new RequestClient({ ...ports, cluster: 'mz' });
  const subjects = createSubjects('mz');
  let guessed = '';
  transport.subscribe(subjects.filesAt('gpu1-M0123abcd-S0'), ({ reply }) => {
    guessed = reply!.replace('.at.gpu1.', '.').replace('.0-from=', '.1-from=');
  });
  transport.subscribe(subjects.endpoint('metrics.get'), ({ reply }) => {
    transport.publish(guessed, Buffer.from('{"by":"another"}'));
    ports.clock.after(100, () => transport.publish(reply!, Buffer.from('{"by":"the leader"}')));
  });
  void requests.send(subjects.filesAt('gpu1-M0123abcd-S0'), {}, 1_000);
  world.run(500);
  const read = requests.call('metrics.get', {}, 1_000);
  world.run(2_000);
  expect(await read).toEqual({ by: 'the leader' });
});
