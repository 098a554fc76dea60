import { describe, expect, it } from 'vitest';
import {
  ATTACHED_SILENCE_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
} from '../../../protocol/agents/attachment.ts';
import { pack } from '../../../protocol/core/codec.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { AgentWorld } from '../testing/world.ts';

const id = 'a.1' as AttemptId;
const streamed = { info: { command: { shell: false, value: '/bin/cat', input: 'stream' } } };
const window = { columns: 80, rows: 24 };
const inTerminal = { info: { container: { tty_info: { window_size: window } } } };

class Client {
  readonly token: string;
  readonly isFound: boolean;
  private readonly world: AgentWorld;
  private readonly inbox: string;

  constructor(world: AgentWorld, name = 'one') {
    this.world = world;
    this.inbox = `_INBOX.${name}`;
    world.order({ type: 'attach', requestId: name, attemptId: id });
    const answer = world.messages('attached').at(-1)!;
    this.token = answer.token;
    this.isFound = answer.found;
  }

  say(...messages: AttachedClientMessage[]): void {
    for (const message of messages)
      this.world.transport.deliver(`mz.task.at.${this.token}`, pack(message));
    this.world.run(1);
  }

  here(more: Partial<Extract<AttachedClientMessage, { type: 'here' }>> = {}): void {
    this.say({ type: 'here', inbox: this.inbox, input: true, interrupts: 0, ...more });
  }

  heard<Type extends AttachedAgentMessage['type']>(type: Type) {
    return this.world.published
      .filter(({ subject }) => subject === this.inbox)
      .map(({ message }) => message as AttachedAgentMessage)
      .filter((message) => message.type === type) as Extract<
      AttachedAgentMessage,
      { type: Type }
    >[];
  }
}

const data = (offset: number, text: string, end = false, channel = 0) =>
  ({ type: 'data', channel, offset, data: Buffer.from(text), end }) as const;

function running(wishes: object = streamed): AgentWorld {
  const world = AgentWorld.registered();
  world.launch('a.1', wishes);
  return world;
}

describe('a client', () => {
  it('is only attached to what runs', () => {
    const world = AgentWorld.registered();
    expect(new Client(world).isFound).toBe(false);
    world.launch('a.1', streamed);
    expect(new Client(world).isFound).toBe(true);
    world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
    world.run(100);
    expect(new Client(world).isFound).toBe(false);
  });

  it('writes the standard input, each byte once, and ends it', () => {
    const world = running();
    const client = new Client(world);
    client.here();
    expect(client.heard('there')).toEqual([{ type: 'there', input: 'open' }]);
    expect(client.heard('taken').at(-1)).toMatchObject({ channel: 0, upTo: 0 });
    client.say(data(0, 'one '), data(0, 'one '), data(2, 'e two'), data(90, 'lost before'));
    const pipe = world.processes.pipes.get('a.1')!;
    expect([pipe.written, pipe.state]).toEqual(['one two', 'open']);
    client.say(data(7, '!', true));
    expect([pipe.written, pipe.state]).toEqual(['one two!', 'ended']);
    expect(client.heard('taken').at(-1)).toMatchObject({ upTo: 9 });
    client.here();
    expect(client.heard('there').at(-1)).toEqual({ type: 'there', input: 'ended' });
  });

  it('hands the input over to one that comes later', () => {
    const world = running();
    const [first, second] = [new Client(world, 'one'), new Client(world, 'two')];
    first.here();
    first.say(data(0, 'one'));
    second.here();
    expect(second.heard('taken').at(-1)).toMatchObject({ upTo: 3 });
    first.here();
    expect(first.heard('there').at(-1)).toMatchObject({ input: 'replaced' });
    first.say(data(3, 'not this'));
    second.say(data(3, ' two'));
    expect(world.processes.pipes.get('a.1')!.written).toBe('one two');
  });

  it('that goes without a word leaves the input open, and is forgotten', () => {
    const world = running();
    const client = new Client(world);
    client.here();
    client.say(data(0, 'half'), { type: 'connect', channel: 1, port: 80 });
    world.run(2 * ATTACHED_SILENCE_MS);
    const { pipes } = world.processes;
    expect([pipes.get('a.1')!.state, pipes.get('port 80')!.state]).toEqual(['open', 'destroyed']);
    client.say(data(4, 'late'));
    expect(pipes.get('a.1')!.written).toBe('half');
  });

  it('is told that an input is lost whose first part another agent process has written', () => {
    const world = running();
    new Client(world).here();
    world.restart();
    const client = new Client(world, 'again');
    client.here();
    expect(client.heard('there').at(-1)).toMatchObject({ input: 'lost' });
  });

  it('has nothing to write where the task has no input', () => {
    const world = running({});
    const client = new Client(world);
    client.here();
    expect(client.heard('there')).toEqual([{ type: 'there', input: 'none' }]);
  });

  it('interrupts the task once for each Ctrl-C, however often it says so', () => {
    const world = running({});
    world.processes.onSignal = () => undefined;
    const client = new Client(world);
    client.here({ interrupts: 1 });
    client.here({ interrupts: 1 });
    client.here({ interrupts: 2 });
    expect(world.processes.all.get('a.1')!.signals).toEqual(['SIGINT', 'SIGINT']);
  });

  it('tells the size of its terminal', () => {
    const world = running(inTerminal);
    expect(world.processes.launches[0]?.input).toEqual(window);
    const client = new Client(world);
    for (const rows of [24, 24, 30]) client.here({ size: { columns: 80, rows } });
    expect(world.processes.sizes).toEqual(['80x24', '80x30']);
  });

  it('of a terminal sees soon what is written there', () => {
    const world = running(inTerminal);
    world.order({
      type: 'follow',
      requestId: 'f',
      attemptId: id,
      taskId: 'a' as never,
      leaseMs: 9000,
    });
    new Client(world).here({ size: window });
    world.processes.write('a.1', 'stdout', '$ ');
    world.run(20);
    expect(world.published.some(({ subject }) => subject === 'mz.task.logs.a.stdout')).toBe(true);
  });

  it('that wants to be told elsewhere than in an inbox is told nothing', () => {
    const world = running();
    const client = new Client(world);
    client.here({ inbox: 'mz.master.to.m1' });
    expect(client.heard('there')).toEqual([]);
    client.say({ type: 'nonsense' } as never);
  });
});

describe('a connection to a port', () => {
  it('carries bytes both ways, and ends when both have', () => {
    const world = running({});
    const client = new Client(world);
    client.here({ input: false });
    const open = { type: 'connect', channel: 5, port: 8888 } as const;
    client.say(open, open, data(0, 'GET', true, 5), {
      type: 'taken',
      channel: 5,
      upTo: 0,
      room: 1000,
    });
    const pipe = world.processes.pipes.get('port 8888')!;
    expect([pipe.written, pipe.state]).toEqual(['GET', 'ended']);
    pipe.handlers.data(Buffer.from('reply'));
    pipe.handlers.ended();
    pipe.handlers.closed();
    world.run(1);
    const said = client.heard('data');
    expect(Buffer.concat(said.map((message) => message.data)).toString()).toBe('reply');
    expect(said.at(-1)?.end).toBe(true);
    client.say({ type: 'taken', channel: 5, upTo: 6, room: 1000 });
    // A late word opens nothing again.
    client.say(open);
    expect(client.heard('gone')).toEqual([{ type: 'gone', channel: 5 }]);
  });

  it('that is refused is told to be gone', () => {
    const world = running({});
    const client = new Client(world);
    client.here({ input: false });
    client.say({ type: 'connect', channel: 1, port: 1 });
    world.processes.pipes.get('port 1')!.handlers.closed();
    world.run(1);
    expect(client.heard('gone')).toEqual([{ type: 'gone', channel: 1 }]);
  });
});
