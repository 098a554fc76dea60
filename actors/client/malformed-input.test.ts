/** Malformed messages from the network are dropped and never crash the host. */
import { describe, expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import type { Logger } from '../ports/actor.ts';
import { VirtualWorld } from '../testing/virtual-world.ts';
import { SessionClient } from './session/session-client.ts';
import { FakeCoord } from './testing/fake-coord.ts';

describe('a malformed event', () => {
  const event = { event: 'dataChanged', path: '/a', zxid: 99, number: 1 };
  test.each<[string, (sessionId: string) => Uint8Array]>([
    ['text', () => Buffer.from('hello')],
    ['a broken MessagePack', () => Uint8Array.of(0x82, 0xa1)],
    ['a list', () => Buffer.from('[]')],
    ['nothing', () => new Uint8Array()],
    ['an unknown event', (sessionId) => pack({ ...event, sessionId, event: 'constructor' })],
    ['a path of a wrong type', (sessionId) => pack({ ...event, sessionId, path: 7 })],
    ['no path', (sessionId) => pack({ ...event, sessionId, path: undefined })],
    ['no zxid', (sessionId) => pack({ ...event, sessionId, zxid: undefined })],
    ['a number of a wrong type', (sessionId) => pack({ ...event, sessionId, number: 'one' })],
  ])('%s: is logged and dropped, and the next event is delivered', (_name, payload) => {
    const world = new VirtualWorld();
    const coord = new FakeCoord(world);
    const warned: string[] = [];
    const ports = world.ports('client');
    const log: Logger = { ...ports.log, warn: (text) => warned.push(text), child: () => log };
    const options = { cluster: 'mz', timeoutMs: 6_000, reopen: false };
    const client = new SessionClient({ ...ports, log }, options);
    const events: string[] = [];
    client.onEvent(({ type, path }) => events.push(`${type} ${path}`));
    client.open();
    world.runUntil(() => client.state === 'connected');
    coord.write('create', { path: '/a' });
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    const { eventsTo } = coord.sessions.get(client.session!)!;
    world.ports('stranger').transport.publish(eventsTo, payload(client.session!));
    world.run(10);
    expect(events).toEqual([]);
    expect(warned).toEqual(['cannot decode session event']);
    coord.write('set', { path: '/a', data: 'new' });
    world.run(10);
    expect(events).toEqual(['dataChanged /a']);
    expect(client.state).toBe('connected');
  });
});

describe('a malformed reply to open', () => {
  test.each([
    ['empty', {}],
    ['without an owner subject', { ownerSubject: undefined }],
    ['with a number of a wrong type', { number: 'one' }],
    ['with a timeout of a wrong type', { timeoutMs: 'long' }],
  ])('%s: is rejected, and the request is retried', (_name, wrong) => {
    const world = new VirtualWorld();
    const coord = new FakeCoord(world);
    coord.rewriteOpenReply = (opened) =>
      Object.keys(wrong).length === 0 ? {} : { ...opened, ...wrong };
    const options = { cluster: 'mz', timeoutMs: 6_000, reopen: false };
    const client = new SessionClient(world.ports('client'), options);
    client.open();
    world.run(2_000);
    expect(client.state).toBe('connecting');
    expect(client.lastError?.code).toBe('INTERNAL');
    coord.rewriteOpenReply = (opened) => opened;
    world.runUntil(() => client.state === 'connected');
  });
});
