import { describe, expect, it } from 'vitest';
import {
  ATTACH_TIMEOUT_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
} from '#protocol/agents/attachment.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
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
    world.sendFromMaster({ type: 'attach', requestId: name, attemptId: id });
    const reply = world.messages('attached').at(-1)!;
    this.token = reply.token;
    this.isFound = reply.found;
  }

  send(...messages: AttachedClientMessage[]): void {
    for (const message of messages) this.world.deliver(`mz.task.at.${this.token}`, pack(message));
    this.world.run(1);
  }

  heartbeat(more: Partial<Extract<AttachedClientMessage, { type: 'clientHeartbeat' }>> = {}): void {
    this.send({ type: 'clientHeartbeat', inbox: this.inbox, input: true, interrupts: 0, ...more });
  }

  received<Type extends AttachedAgentMessage['type']>(type: Type) {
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

function running(overrides: object = streamed): AgentWorld {
  const world = AgentWorld.registered();
  world.launch('a.1', overrides);
  return world;
}

describe('a client', () => {
  it('can attach only to a running attempt', () => {
    const world = AgentWorld.registered();
    expect(new Client(world).isFound).toBe(false);
    world.launch('a.1', streamed);
    expect(new Client(world).isFound).toBe(true);
    world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
    world.run(100);
    expect(new Client(world).isFound).toBe(false);
  });

  it('writes each byte to stdin once, and closes it', () => {
    const world = running();
    const client = new Client(world);
    client.heartbeat();
    expect(client.received('agentHeartbeat')).toEqual([{ type: 'agentHeartbeat', input: 'open' }]);
    expect(client.received('ack').at(-1)).toMatchObject({ channel: 0, upTo: 0 });
    client.send(data(0, 'one '), data(0, 'one '), data(2, 'e two'), data(90, 'lost before'));
    const pipe = world.processes.pipes.get('a.1')!;
    expect([pipe.written, pipe.state]).toEqual(['one two', 'open']);
    client.send(data(7, '!', true));
    expect([pipe.written, pipe.state]).toEqual(['one two!', 'ended']);
    expect(client.received('ack').at(-1)).toMatchObject({ upTo: 9 });
    client.heartbeat();
    expect(client.received('agentHeartbeat').at(-1)).toEqual({
      type: 'agentHeartbeat',
      input: 'ended',
    });
  });

  it('yields stdin to a later client', () => {
    const world = running();
    const [first, second] = [new Client(world, 'one'), new Client(world, 'two')];
    first.heartbeat();
    first.send(data(0, 'one'));
    second.heartbeat();
    expect(second.received('ack').at(-1)).toMatchObject({ upTo: 3 });
    first.heartbeat();
    expect(first.received('agentHeartbeat').at(-1)).toMatchObject({ input: 'replaced' });
    first.send(data(3, 'not this'));
    second.send(data(3, ' two'));
    expect(world.processes.pipes.get('a.1')!.written).toBe('one two');
  });

  it('that times out is dropped and leaves stdin open', () => {
    const world = running();
    const client = new Client(world);
    client.heartbeat();
    client.send(data(0, 'half'), { type: 'connect', channel: 1, port: 80 });
    world.run(2 * ATTACH_TIMEOUT_MS);
    const { pipes } = world.processes;
    expect([pipes.get('a.1')!.state, pipes.get('port 80')!.state]).toEqual(['open', 'destroyed']);
    client.send(data(4, 'late'));
    expect(pipes.get('a.1')!.written).toBe('half');
  });

  it.each(['its agent', 'another rank', 'nothing'])(
    'of a step is silent while %s is cut off',
    (cut) => {
      const world = running();
      const client = new Client(world);
      const getStateAfter = (seconds: number, partitioned?: AttemptId[]) => {
        for (let second = 0; second < seconds; second++) {
          if (partitioned) world.sendFromMaster({ type: 'ping', partitioned });
          world.run(1000);
        }
        return world.processes.pipes.get('port 80')!.state;
      };
      client.heartbeat({ survivesPartitions: true });
      client.send({ type: 'connect', channel: 1, port: 80 });
      if (cut === 'nothing') expect(getStateAfter(12, [])).toBe('destroyed');
      else {
        expect(getStateAfter(200, cut === 'its agent' ? undefined : [id])).toBe('open');
        expect(getStateAfter(30, [])).toBe('open');
        expect(getStateAfter(35, [])).toBe('destroyed');
      }
    },
  );

  it('learns that stdin is lost if a previous agent process has written to it', () => {
    const world = running();
    new Client(world).heartbeat();
    world.restart();
    const client = new Client(world, 'again');
    client.heartbeat();
    expect(client.received('agentHeartbeat').at(-1)).toMatchObject({ input: 'lost' });
  });

  it('cannot write to a task without stdin', () => {
    const world = running({});
    const client = new Client(world);
    client.heartbeat();
    expect(client.received('agentHeartbeat')).toEqual([{ type: 'agentHeartbeat', input: 'none' }]);
  });

  it('interrupts the task once per Ctrl-C, even if heartbeats repeat', () => {
    const world = running({});
    world.processes.onSignal = () => undefined;
    const client = new Client(world);
    client.heartbeat({ interrupts: 1 });
    client.heartbeat({ interrupts: 1 });
    client.heartbeat({ interrupts: 2 });
    expect(world.processes.all.get('a.1')!.signals).toEqual(['SIGINT', 'SIGINT']);
  });

  it('resizes the terminal', () => {
    const world = running(inTerminal);
    expect(world.processes.launches[0]?.input).toEqual(window);
    const client = new Client(world);
    for (const rows of [24, 24, 30]) client.heartbeat({ size: { columns: 80, rows } });
    expect(world.processes.sizes).toEqual(['80x24', '80x30']);
  });

  it('of a terminal receives output promptly', () => {
    const world = running(inTerminal);
    world.sendFromMaster({
      type: 'follow',
      requestId: 'f',
      attemptId: id,
      taskId: 'a' as never,
      leaseMs: 9000,
    });
    new Client(world).heartbeat({ size: window });
    world.processes.write('a.1', 'stdout', '$ ');
    world.run(20);
    expect(world.published.some(({ subject }) => subject === 'mz.task.logs.a.stdout')).toBe(true);
  });

  it('whose reply subject is not an inbox receives nothing', () => {
    const world = running();
    const client = new Client(world);
    client.heartbeat({ inbox: 'mz.master.to.m1' });
    expect(client.received('agentHeartbeat')).toEqual([]);
    client.send({ type: 'nonsense' } as never);
  });
});

it("connects to a socket only by a name in the task's own sandbox", () => {
  const world = running({});
  const client = new Client(world);
  client.heartbeat({ input: false });
  client.send({ type: 'connect', channel: 1, socket: 'calls.socket' });
  for (const socket of ['../b.1/calls.socket', '/run/a.socket', '..', '', 'a\0', 'a\n'])
    client.send({ type: 'connect', channel: 2, socket });
  client.send({ type: 'connect', channel: 3 });
  client.send({ type: 'connect', channel: 4, socket: 'other', port: 80 });
  expect([...world.processes.pipes.keys()]).toEqual(['a.1/calls.socket']);
  expect(client.received('gone')).toMatchObject([{ channel: 3 }, { channel: 4 }]);
});

describe('a connection to a port', () => {
  it('carries bytes both ways, and closes after both EOFs', () => {
    const world = running({});
    const client = new Client(world);
    client.heartbeat({ input: false });
    const open = { type: 'connect', channel: 5, port: 8888 } as const;
    client.send(open, open, data(0, 'GET', true, 5), {
      type: 'ack',
      channel: 5,
      upTo: 0,
      window: 1000,
    });
    const pipe = world.processes.pipes.get('port 8888')!;
    expect([pipe.written, pipe.state]).toEqual(['GET', 'ended']);
    pipe.handlers.data(Buffer.from('reply'));
    pipe.handlers.ended();
    pipe.handlers.closed();
    world.run(1);
    const sent = client.received('data');
    expect(Buffer.concat(sent.map((message) => message.data)).toString()).toBe('reply');
    expect(sent.at(-1)?.end).toBe(true);
    client.send({ type: 'ack', channel: 5, upTo: 6, window: 1000 });
    // A late `connect` does not reopen it.
    client.send(open);
    expect(client.received('gone')).toEqual([{ type: 'gone', channel: 5 }]);
  });

  it('that is refused is reported as gone', () => {
    const world = running({});
    const client = new Client(world);
    client.heartbeat({ input: false });
    client.send({ type: 'connect', channel: 1, port: 1 });
    world.processes.pipes.get('port 1')!.handlers.closed();
    world.run(1);
    expect(client.received('gone')).toEqual([{ type: 'gone', channel: 1 }]);
  });
});
