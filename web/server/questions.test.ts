import { expect, test } from 'vitest';
import { VirtualWorld } from '../../actors/client/testing/virtual-world.ts';
import { subjectsOf } from '../../protocol/nats/subjects.ts';
import { Questions } from './questions.ts';

/** Of the agent of the joined machine `gpu1`, which answers with `text`. */
async function askedOfMachine(text: string) {
  const world = new VirtualWorld();
  const ports = world.ports('master');
  const agent = world.ports('agent').transport;
  const subject = subjectsOf('mz').filesAt('gpu1-M0123abcd-S0');
  let inbox = '';
  agent.subscribe(subject, ({ reply }) => {
    inbox = reply!.replace(ports.transport.inbox, '');
    agent.publish(reply!, Buffer.from(text));
  });
  const asked = new Questions({ ...ports, cluster: 'mz' }).ask(subject, {}, 1_000);
  world.run(2_000);
  return { answer: JSON.parse(await asked), inbox };
}

test('a joined machine is asked with an inbox that it may publish to', async () => {
  expect(await askedOfMachine('{"size":1}')).toEqual({
    answer: { size: 1 },
    inbox: expect.stringMatching(/^\.at\.gpu1\./),
  });
});

test.each(['', 'null', '{"size":1} and more'])('its answer %j is not passed on', async (text) => {
  expect((await askedOfMachine(text)).answer).toMatchObject({ error: { code: 'INTERNAL' } });
});

test('what a joined machine has learnt names no inbox of other questions', async () => {
  const world = new VirtualWorld();
  const ports = world.ports('master');
  const { transport } = world.ports('others');
  const questions = new Questions({ ...ports, cluster: 'mz' });
  const subjects = subjectsOf('mz');
  let guessed = '';
  transport.subscribe(subjects.filesAt('gpu1-M0123abcd-S0'), ({ reply }) => {
    guessed = reply!.replace('.at.gpu1.page.1.', '.page.2.');
  });
  transport.subscribe(subjects.metrics(), ({ reply }) => {
    transport.publish(guessed, Buffer.from('{"by":"another"}'));
    ports.clock.after(100, () => transport.publish(reply!, Buffer.from('{"by":"the leader"}')));
  });
  void questions.ask(subjects.filesAt('gpu1-M0123abcd-S0'), {}, 1_000);
  world.run(500);
  const read = questions.read(subjects.metrics(), {}, 1_000);
  world.run(2_000);
  expect(await read).toEqual({ by: 'the leader' });
});
