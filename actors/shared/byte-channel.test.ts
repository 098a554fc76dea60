import { describe, expect, it } from 'vitest';
import { CHANNEL_WINDOW_BYTES, type ChannelMessage } from '#protocol/agents/attachment.ts';
import type { Pipe } from '../ports/processes.ts';
import { ByteChannel, type ByteChannelOptions } from './byte-channel.ts';

/** A pipe whose reader the test controls. */
class SlowPipe implements Pipe {
  taken: Uint8Array[] = [];
  private waiting: Uint8Array[] = [];
  isPaused = false;
  hasEnded = false;
  isDestroyed = false;

  get waitingBytes(): number {
    return this.waiting.reduce((sum, { length }) => sum + length, 0);
  }
  write(bytes: Uint8Array): void {
    this.waiting.push(bytes);
  }
  end(): void {
    this.hasEnded = true;
  }
  destroy(): void {
    this.isDestroyed = true;
  }
  pause(): void {
    this.isPaused = true;
  }
  resume(): void {
    this.isPaused = false;
  }
  take(): void {
    this.taken.push(...this.waiting);
    this.waiting = [];
  }
}

/** Two ends of a channel, with a link that the test drives. */
function pair(options: Partial<ByteChannelOptions> = {}) {
  const make = (direction: ByteChannelOptions['direction']) => {
    const outbox: ChannelMessage[] = [];
    const pipe = new SlowPipe();
    const state = { isOver: false };
    const channel = new ByteChannel({
      channel: 1,
      direction,
      sendMessage: (message) => outbox.push(message),
      onClose: () => {
        state.isOver = true;
      },
      ...options,
    });
    channel.pipe = pipe;
    return { said: outbox, pipe, channel, state };
  };
  return { make };
}

/** The pattern's period is not a block size. */
const pattern = Buffer.alloc(
  3 * CHANNEL_WINDOW_BYTES,
  Uint8Array.from({ length: 251 }, (_, at) => at),
);

function createRandom(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state * 48_271) % 2_147_483_647;
    return state / 2_147_483_647;
  };
}

describe('a channel', () => {
  it.each(Array.from({ length: 30 }, (_, at) => at + 1))(
    'delivers all bytes once and in order, both ways, over a lossy and duplicating link: seed %i',
    (seed) => {
      const random = createRandom(seed);
      const { make } = pair();
      const [a, b] = [make('both'), make('both')];
      const ends = [a, b] as const;
      const totals = ends.map(() => Math.floor(random() * 3 * CHANNEL_WINDOW_BYTES));
      const given = [0, 0];
      const pieceMax = [100_000, 2_000_000][seed % 2]!;
      for (let turn = 0; turn < 4000 && !(a.state.isOver && b.state.isOver); turn++) {
        // The link eventually stops losing messages.
        const loses = turn < 300 && random() < 0.2;
        for (const [at, { pipe, channel, said }] of ends.entries()) {
          const other = ends[1 - at]!;
          if (given[at]! < totals[at]! && !pipe.isPaused) {
            const length = Math.min(totals[at]! - given[at]!, Math.ceil(random() * pieceMax));
            const first = given[at]!;
            channel.handlers.data(pattern.subarray(first, first + length));
            given[at] = first + length;
            if (given[at] === totals[at]) channel.handlers.ended();
          }
          for (const message of said.splice(0)) {
            if (loses && random() < 0.5) continue;
            for (let times = random() < 0.05 ? 2 : 1; times > 0; times--)
              if (!other.state.isOver) other.channel.receive(message);
              // Client and agent both reply like this for a closed channel.
              else if (message.type === 'data') channel.receive({ type: 'gone', channel: 1 });
          }
          if (random() < 0.5) {
            pipe.take();
            channel.handlers.drained();
          }
          expect(pipe.waitingBytes).toBeLessThanOrEqual(CHANNEL_WINDOW_BYTES);
          if (turn % 5 === 0) channel.tick();
        }
        if (totals[0] === 0 && turn === 0) a.channel.handlers.ended();
        if (totals[1] === 0 && turn === 0) b.channel.handlers.ended();
      }
      for (const [at, { pipe, state }] of ends.entries()) {
        pipe.take();
        const all = Buffer.concat(pipe.taken);
        expect([state.isOver, pipe.hasEnded, all.length]).toEqual([true, true, totals[1 - at]]);
        expect(all.equals(pattern.subarray(0, all.length))).toBe(true);
      }
    },
  );

  it('pauses a source that is faster than the receiver', () => {
    const { make } = pair();
    const [a, b] = [make('out'), make('in')];
    b.channel.sendAck();
    a.channel.receive(b.said.pop()!);
    a.channel.handlers.data(new Uint8Array(CHANNEL_WINDOW_BYTES));
    expect(a.pipe.isPaused).toBe(true);
    for (const message of a.said.splice(0)) b.channel.receive(message);
    for (const message of b.said.splice(0)) a.channel.receive(message);
    a.channel.handlers.data(new Uint8Array(10));
    expect(a.said).toEqual([]);
    b.pipe.take();
    b.channel.handlers.drained();
    a.channel.receive(b.said.pop()!);
    expect([a.pipe.isPaused, a.said.length]).toEqual([false, 1]);
  });

  it('sends short writes at once, and joins those behind bulk data into large messages', () => {
    const { make } = pair();
    const [a, b] = [make('out'), make('in')];
    const deliver = (from: typeof a, to: typeof a) =>
      from.said.splice(0).map((message) => {
        to.channel.receive(message);
        return message.type === 'data' && message.data.length / 1024;
      });
    b.channel.sendAck();
    deliver(b, a);
    for (const kib of [1, 1, 64, 64, 64, 64, 64, 64])
      a.channel.handlers.data(new Uint8Array(kib * 1024));
    expect(deliver(a, b)).toEqual([1, 1, 64, 256]);
    deliver(b, a);
    expect(deliver(a, b)).toEqual([64]);
  });

  it('that restarts skips the bytes that have arrived, and one that joins appends to them', () => {
    for (const [joins, expected] of [
      [false, 'abcdef'],
      [true, 'abcabcdef'],
    ] as const) {
      const { make } = pair({ joins });
      const [first, b, second] = [make('out'), make('in'), make('out')];
      const exchange = (a: typeof first) => {
        for (let turn = 0; turn < 5; turn++) {
          for (const message of b.said.splice(0)) a.channel.receive(message);
          for (const message of a.said.splice(0)) b.channel.receive(message);
        }
      };
      b.channel.sendAck();
      first.channel.handlers.data(Buffer.from('abc'));
      exchange(first);
      b.channel.sendAck();
      second.channel.handlers.data(Buffer.from('abcdef'));
      exchange(second);
      b.pipe.take();
      expect(Buffer.concat(b.pipe.taken).toString()).toBe(expected);
    }
  });

  it('whose pipe closes before EOF notifies the other end', () => {
    const { make } = pair();
    const [a, b] = [make('out'), make('in')];
    b.channel.handlers.closed();
    expect(b.said).toEqual([{ type: 'gone', channel: 1 }]);
    a.channel.receive(b.said[0]!);
    expect([a.state.isOver, a.said]).toEqual([true, []]);
  });
});
