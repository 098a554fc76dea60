import { expect, it } from 'vitest';
import { type AttachedClientMessage, CHANNEL_WINDOW_BYTES } from '#protocol/agents/attachment.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { AgentWorld } from '../testing/world.ts';

const heartbeat = {
  type: 'clientHeartbeat',
  inbox: '_INBOX.one',
  input: true,
  interrupts: 0,
} as const;

function running() {
  const world = AgentWorld.registered();
  world.launch('a.1');
  const reply = () => world.messages('executed').at(-1)!;
  const exec = (more: object = {}) =>
    world.sendFromMaster({
      type: 'exec',
      allowance: 'all',
      requestId: '1',
      attemptId: 'a.1' as AttemptId,
      argv: ['cat'],
      env: {},
      ...more,
    });
  const send = (message: AttachedClientMessage) => {
    world.deliver(`mz.task.at.${reply().token}`, pack(message));
    world.run(1);
  };
  return { world, exec, answer: reply, sendFromClient: send, execs: world.processes.execs };
}

it('a buffered command runs once, with limits on time and output', () => {
  const { world, exec, answer, execs } = running();
  for (const _ of [1, 2]) exec({ buffered: { stdin: 'in', timeoutMs: 500 } });
  expect(execs).toMatchObject([{ input: 'in<end>' }]);
  execs[0]!.handlers.output('stdout', Buffer.alloc(limits.execOutputBytes + 1, 'x'));
  world.run(600);
  expect(answer().result).toMatchObject({ exitCode: 137, timedOut: true, truncated: true });
  expect(answer().result!.stdout).toHaveLength(limits.execOutputBytes);
});

it('a streamed command starts with its client, follows its window size, and is killed when it times out', () => {
  const { world, exec, sendFromClient, execs } = running();
  exec({ terminal: { columns: 80, rows: 24 } });
  expect(execs).toEqual([]);
  sendFromClient(heartbeat);
  sendFromClient({ ...heartbeat, size: { columns: 9, rows: 3 } });
  expect(execs).toMatchObject([{ size: { columns: 9, rows: 3 }, isOver: false }]);
  world.run(12_000);
  expect(execs[0]!.isOver).toBe(true);
  expect(world.states('a.1')).toEqual(['TASK_RUNNING']);
});

it('a streamed command waits for a slow client, which gets the exit code after all output', () => {
  const { world, exec, sendFromClient, execs } = running();
  const ack = (channel: number, upTo: number) =>
    sendFromClient({ type: 'ack', channel, upTo, window: CHANNEL_WINDOW_BYTES });
  const last = () => world.published.at(-1)!.message;
  exec();
  sendFromClient(heartbeat);
  execs[0]!.handlers.output('stdout', Buffer.alloc(CHANNEL_WINDOW_BYTES));
  expect(execs[0]!.isPaused).toBe(true);
  ack(1, CHANNEL_WINDOW_BYTES);
  expect(execs[0]!.isPaused).toBe(false);
  execs[0]!.exit({ exitCode: 3 });
  ack(2, 1);
  sendFromClient(heartbeat);
  expect(last()).toMatchObject({ type: 'agentHeartbeat' });
  ack(1, CHANNEL_WINDOW_BYTES + 1);
  sendFromClient(heartbeat);
  expect(last()).toEqual({ type: 'exited', exitCode: 3 });
});

it('a command beyond the limit is rejected until others have ended', () => {
  const { world, exec, answer } = running();
  for (let count = 0; count <= limits.streamedExecsPerAgent; count++)
    exec({ requestId: `${count}` });
  expect(answer().failure).toMatch(/end some/);
  world.run(12_000);
  exec({ requestId: 'later' });
  expect(answer().token).toBeDefined();
});

it.each([
  ['share', 64],
  ['unreserved', 115],
  ['all', 128],
] as const)('a user with the allowance %s runs %i buffered commands', (allowance, expected) => {
  const { exec, answer, execs } = running();
  const buffered = { stdin: '', timeoutMs: 60_000 };
  for (let count = 0; count <= expected; count++)
    exec({ requestId: `${count}`, user: { name: 'ada' }, allowance, buffered });
  expect(execs).toHaveLength(expected);
  expect(answer().failure).toContain(`the largest holder is ada, with ${expected}`);
});

it("a streamed command gets SIGINT once for each of its client's interrupts", () => {
  const { exec, sendFromClient, execs } = running();
  exec();
  for (const interrupts of [0, 1, 1, 0, 1, 2]) sendFromClient({ ...heartbeat, interrupts });
  expect(execs[0]!.signals).toEqual(['SIGINT', 'SIGINT']);
});
