import { expect, test } from 'vitest';
import { splitMasterMessage } from '#protocol/agents/batches.ts';
import { type MasterMessageBody, readMasterMessage } from '#protocol/agents/messages.ts';
import type { AgentId, AttemptId, Epoch, MasterId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { OWN_PAYLOAD_BYTES } from '#protocol/nats/payload-sizes.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { Seal } from '../../shared/auth/seal.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { AgentMessenger } from './agent-messenger.ts';

const from = { masterId: 'm1' as MasterId, epoch: 7 as Epoch };
const attemptId = (index: number) => `a.${index}` as AttemptId;
const launch = (index: number, data: string): MasterMessageBody => ({
  type: 'launch',
  attemptId: attemptId(index),
  executor: 'process',
  info: {
    name: `task ${index}`,
    task_id: { value: attemptId(index) },
    agent_id: { value: 'a1' },
    resources: [],
    command: { shell: true, value: `echo ${index}` },
    data,
  },
});
const acknowledge = (index: number) =>
  ({ type: 'acknowledge', attemptId: attemptId(index), number: 2 }) as const;
const repeat = <Item>(length: number, build: (index: number) => Item) =>
  Array.from({ length }, (_, index) => build(index));

/** Returns the payloads of one turn, after checking that they mean the same as `messages`. */
function sendInOneTurn(messages: readonly MasterMessageBody[]) {
  const world = new VirtualWorld({ latencyMs: 0 });
  const payloads: Uint8Array[] = [];
  world.ports('agent').transport.subscribe('>', ({ payload }) => payloads.push(payload));
  const messenger = new AgentMessenger({
    agents: new Map(),
    ...from,
    transport: world.ports('master').transport,
    subjects: createSubjects('mz'),
    seal: new Seal('system:secret'),
  });
  for (const message of messages) messenger.send('a1' as AgentId, message);
  messenger.endTurn();
  world.clock.advance(10);
  expect(payloads.map(readMasterMessage).flatMap(splitMasterMessage)).toEqual(
    messages.map((message) => ({ ...message, ...from })),
  );
  return payloads;
}

const usual = [
  ...repeat(20, (index) => launch(index, 'x'.repeat(5000))),
  ...repeat(9, acknowledge),
];

test('the launches and acknowledgements of a turn are one message, with the common fields once', () => {
  const payloads = sendInOneTurn(usual);
  expect(payloads).toHaveLength(1);
  expect(payloads[0]!.length).toBeLessThan(10_000);
});

test('a kill does not overtake a launch', () => {
  const kill = { type: 'kill', attemptId: attemptId(1), graceMs: 0 } as const;
  expect(sendInOneTurn([launch(1, ''), launch(2, ''), kill, launch(3, '')])).toHaveLength(3);
});

test('a batch that is too large or too long is divided', () => {
  const large = repeat(4, (index) => launch(index, `${index}`.repeat(OWN_PAYLOAD_BYTES / 3)));
  expect(sendInOneTurn(large)).toHaveLength(2);
  expect(sendInOneTurn(repeat(limits.agentBatchItems + 1, acknowledge))).toHaveLength(2);
});
