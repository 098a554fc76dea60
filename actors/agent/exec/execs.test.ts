import { expect, it } from 'vitest';
import {
  type AttachedClientMessage,
  CHANNEL_WINDOW_BYTES,
} from '../../../protocol/agents/attachment.ts';
import { pack } from '../../../protocol/core/codec.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { AgentWorld } from '../testing/world.ts';

const here = { type: 'here', inbox: '_INBOX.one', input: true, interrupts: 0 } as const;

function running() {
  const world = AgentWorld.registered();
  world.launch('a.1');
  const answer = () => world.messages('executed').at(-1)!;
  const exec = (more: object = {}) =>
    world.order({
      type: 'exec',
      requestId: '1',
      attemptId: 'a.1' as AttemptId,
      argv: ['cat'],
      env: {},
      ...more,
    });
  const say = (message: AttachedClientMessage) => {
    world.transport.deliver(`mz.task.at.${answer().token}`, pack(message));
    world.run(1);
  };
  return { world, exec, answer, say, insides: world.processes.insides };
}

it('a command that is answered as a whole runs once, and is bounded in time and output', () => {
  const { world, exec, answer, insides } = running();
  for (const _ of [1, 2]) exec({ whole: { stdin: 'in', timeoutMs: 500 } });
  expect(insides).toMatchObject([{ input: 'in<end>' }]);
  insides[0]!.handlers.output('stdout', Buffer.alloc(limits.execOutputBytes + 1, 'x'));
  world.run(600);
  expect(answer().result).toMatchObject({ exitCode: 137, timedOut: true, truncated: true });
  expect(answer().result!.stdout).toHaveLength(limits.execOutputBytes);
});

it('a streamed one starts with its client, follows its window, and ends with its silence', () => {
  const { world, exec, say, insides } = running();
  exec({ terminal: { columns: 80, rows: 24 } });
  expect(insides).toEqual([]);
  say(here);
  say({ ...here, size: { columns: 9, rows: 3 } });
  expect(insides).toMatchObject([{ size: { columns: 9, rows: 3 }, isOver: false }]);
  world.run(12_000);
  expect(insides[0]!.isOver).toBe(true);
  expect(world.states('a.1')).toEqual(['TASK_RUNNING']);
});

it('it waits for a slow client, who is told the exit code only behind all output', () => {
  const { world, exec, say, insides } = running();
  const taken = (channel: number, upTo: number) =>
    say({ type: 'taken', channel, upTo, room: CHANNEL_WINDOW_BYTES });
  const last = () => world.published.at(-1)!.message;
  exec();
  say(here);
  insides[0]!.handlers.output('stdout', Buffer.alloc(CHANNEL_WINDOW_BYTES));
  expect(insides[0]!.isPaused).toBe(true);
  taken(1, CHANNEL_WINDOW_BYTES);
  expect(insides[0]!.isPaused).toBe(false);
  insides[0]!.exit({ exitCode: 3 });
  taken(2, 1);
  say(here);
  expect(last()).toMatchObject({ type: 'there' });
  taken(1, CHANNEL_WINDOW_BYTES + 1);
  say(here);
  expect(last()).toEqual({ type: 'exited', exitCode: 3 });
});

it('one too many is refused, until others are over', () => {
  const { world, exec, answer } = running();
  for (let count = 0; count <= limits.execsPerAgent; count++) exec({ requestId: `${count}` });
  expect(answer().failure).toMatch(/end some/);
  world.run(12_000);
  exec({ requestId: 'later' });
  expect(answer().token).toBeDefined();
});
