import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { WebSocket } from 'ws';
import { Feed } from './feed.ts';

/** A fake socket that can simulate backpressure. */
class Socket {
  readonly OPEN = 1;
  readyState = 1;
  bufferedAmount = 0;
  readonly sent: string[] = [];

  send(text: string): void {
    this.sent.push(text);
  }
}

let socket: Socket;
const createFeed = (
  ...rest: ConstructorParameters<typeof Feed> extends [unknown, ...infer Rest] ? Rest : never
) => new Feed(socket as unknown as WebSocket, ...rest);

beforeEach(() => {
  vi.useFakeTimers();
  socket = new Socket();
});
afterEach(() => void vi.useRealTimers());

describe('a feed', () => {
  it('batches events that arrive close together', () => {
    const feed = createFeed();
    feed.add('1');
    feed.add('2');
    expect(socket.sent).toEqual([]);
    vi.advanceTimersByTime(50);
    feed.add('3');
    vi.advanceTimersByTime(50);
    expect(socket.sent).toEqual(['[1,2]', '[3]']);
  });

  it('splits a large batch into several messages', () => {
    const feed = createFeed();
    const text = JSON.stringify('x'.repeat(200_000));
    for (let each = 0; each < 6; each += 1) feed.add(text);
    vi.advanceTimersByTime(50);
    expect(socket.sent.map((message) => (JSON.parse(message) as []).length)).toEqual([3, 3]);
  });

  it('drops the oldest events for a slow client, and reports the count', () => {
    const feed = createFeed('array', { events: 3, bytes: 1e9 });
    socket.bufferedAmount = 1e9;
    for (let each = 1; each <= 5; each += 1) feed.add(String(each));
    vi.advanceTimersByTime(500);
    expect(socket.sent).toEqual([]);
    socket.bufferedAmount = 0;
    vi.advanceTimersByTime(50);
    expect(socket.sent).toEqual(['{"dropped":2}', '[3,4,5]']);
  });

  it('is bounded in bytes too', () => {
    const feed = createFeed('array', { events: 1e9, bytes: 8 });
    for (let each = 0; each < 5; each += 1) feed.add('"abc"');
    vi.advanceTimersByTime(50);
    expect(socket.sent).toEqual(['{"dropped":4}', '["abc"]']);
  });

  it('sends one message per event with single framing', () => {
    const feed = createFeed('single');
    feed.add('1');
    feed.add('2');
    vi.advanceTimersByTime(50);
    expect(socket.sent).toEqual(['1', '2']);
  });

  it('sends nothing after it has ended or the socket has closed', () => {
    const feed = createFeed();
    feed.add('1');
    feed.end();
    vi.advanceTimersByTime(500);
    const other = createFeed();
    other.add('1');
    socket.readyState = 3;
    vi.advanceTimersByTime(500);
    expect(socket.sent).toEqual([]);
  });
});
