/**
 * Cases that cannot be recorded from a real ZooKeeper, because it would crash or answer
 * nondeterministically.
 */

import { describe, expect, it } from 'vitest';
import { ByteView } from '#actors/coord/codec/byte-view.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import {
  connectRequest,
  createBody,
  header,
  readBody,
  request,
  setBody,
} from '../testing/frames.ts';
import { GatewayWorld, type Peer } from '../testing/gateway-world.ts';
import { FrameDecoder } from '../wire/framing.ts';
import { JuteReader, type JuteWriter } from '../wire/jute.ts';
import { opcodes } from '../wire/opcodes.ts';

const UNIMPLEMENTED = -6;
const CREATE_SESSION = -10;

function open(world: GatewayWorld): Peer {
  const peer = world.connect();
  peer.send(connectRequest());
  world.run();
  return peer;
}

/** Reads the session from the ConnectResponse. */
function readSession(peer: Peer): { id: string; password: Buffer } {
  const reader = new JuteReader(new ByteView(peer.frames()[0]!));
  reader.int();
  reader.int();
  return { id: reader.hex(), password: Buffer.from(reader.buffer()!) };
}

const readReplies = (peer: Peer) => peer.frames().slice(1).map(header);

describe('a request', () => {
  it.each([
    ['check outside of a multi', opcodes.check],
    ['createSession, which is between servers', CREATE_SESSION],
  ])('%s is unknown and closes only its connection', (_, type) => {
    const world = new GatewayWorld();
    const [one, other] = [open(world), open(world)];
    one.send(request(1, type, readBody('/')));
    world.run();
    expect(readReplies(one)).toMatchObject([{ xid: 1, error: UNIMPLEMENTED }]);
    expect(one.isClosed).toBe(true);
    other.send(request(1, opcodes.exists, readBody('/')));
    world.run();
    expect(readReplies(other)).toMatchObject([{ xid: 1, error: 0 }]);
  });

  it('that writes has its latency measured until the turn of its reply', () => {
    const world = new GatewayWorld();
    const peer = open(world);
    for (const [xid, tookMs] of [3, 7].entries()) {
      peer.send(request(xid + 1, opcodes.setData, setBody('/', 'x')));
      world.nowMs += tookMs;
      world.run();
    }
    expect(world.gateway.latencyMs.report()).toMatchObject({ min: 3, max: 7 });
  });

  it('after closeSession is not executed', () => {
    const world = new GatewayWorld();
    const peer = open(world);
    peer.send(
      request(1, opcodes.create, createBody('/before', 'x')),
      request(2, opcodes.closeSession),
      request(3, opcodes.create, createBody('/behind', 'x')),
      request(4, opcodes.exists, readBody('/')),
    );
    world.run();
    expect(readReplies(peer).map(({ xid }) => xid)).toEqual([1, 2]);
    expect(peer.isClosed).toBe(true);
    expect(world.state.exists('/before')).toBeDefined();
    expect(world.state.exists('/behind')).toBeUndefined();
  });

  it('waits until the coord has caught up with the client’s last zxid', () => {
    const world = new GatewayWorld();
    const writer = open(world);
    const seen = Number(world.state.zxid) + 1;
    const ahead = world.connect();
    ahead.send(connectRequest('', Buffer.alloc(16), seen));
    expect(ahead.isClosed).toBe(false);
    writer.send(request(1, opcodes.setData, setBody('/', 'seen')));
    world.run();
    expect(ahead.frames()).toHaveLength(1);
    const fromElsewhere = world.connect();
    fromElsewhere.send(connectRequest('', Buffer.alloc(16), seen + 1000));
    world.run();
    expect(fromElsewhere.isClosed).toBe(true);
    expect(fromElsewhere.frames()).toEqual([]);
  });

  it('of a session that has moved meanwhile changes nothing', () => {
    const world = new GatewayWorld();
    const former = open(world);
    const { id, password } = readSession(former);
    const next = world.connect();
    next.send(connectRequest(id, password));
    former.send(request(1, opcodes.setData, setBody('/', 'too late')));
    world.run();
    expect(former.isClosed).toBe(true);
    expect(readReplies(former)).toEqual([]);
    expect(world.state.exists('/')?.version).toBe(0);
    next.send(request(1, opcodes.setData, setBody('/', 'in time')));
    world.run();
    expect(readReplies(next)).toMatchObject([{ xid: 1, error: 0 }]);
  });

  it('of a session that has expired meanwhile changes nothing', () => {
    const world = new GatewayWorld();
    const peer = open(world);
    const id = readSession(peer).id as SessionId;
    world.expire(id);
    peer.send(request(1, opcodes.setData, setBody('/', 'too late')));
    world.run();
    expect(peer.isClosed).toBe(true);
    expect(world.state.session(id)).toBeUndefined();
    expect(world.state.exists('/')?.version).toBe(0);
  });
});

describe('an event', () => {
  const NOTIFICATION_XID = -1;

  it('carries the zxid of its change, or none when it is sent after a reconnect', () => {
    const world = new GatewayWorld();
    const [writer, watcher] = [open(world), open(world)];
    watcher.send(request(1, opcodes.exists, readBody('/a', true)));
    world.run();
    writer.send(request(1, opcodes.create, createBody('/a', 'x')));
    writer.send(request(2, opcodes.setData, setBody('/a', 'y')));
    world.run();
    const created = readReplies(writer)[0]!.zxid;
    expect(created).toBeGreaterThan(0);
    expect(readReplies(watcher)[1]).toEqual({ xid: NOTIFICATION_XID, zxid: created, error: 0 });
    const late = open(world);
    late.send(
      request(1, opcodes.setWatches, (out) => {
        out.long(created);
        out.strings(['/a']);
        out.strings([]);
        out.strings([]);
      }),
    );
    world.run();
    expect(readReplies(late)[0]).toEqual({ xid: NOTIFICATION_XID, zxid: -1, error: 0 });
  });
});

describe('a declared length', () => {
  it('of a vector allocates nothing before the items arrive', () => {
    const bytes = Buffer.alloc(1000);
    bytes.writeInt32BE(2 ** 31 - 1);
    let asked = 0;
    const reader = new JuteReader(new ByteView(bytes));
    expect(() => reader.vector(() => ++asked)).toThrow(/is truncated/);
    expect(asked).toBe(0);
  });

  it('of a frame buffers only the bytes that have arrived', () => {
    const framing = new FrameDecoder();
    const start = Buffer.from([0, 0x0f, 0xff, 0xff, 1, 2, 3]);
    framing.push(start);
    const before = process.memoryUsage().arrayBuffers;
    expect(framing.next(0xfffff)).toBeUndefined();
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(0xffff);
  });

  it.each([-2, -(2 ** 31), 8, 2 ** 31 - 1])('of %i bytes for a string is rejected', (length) => {
    const bytes = Buffer.alloc(8);
    bytes.writeInt32BE(length);
    expect(() => new JuteReader(new ByteView(bytes)).string()).toThrow(/invalid length/);
    expect(() => new JuteReader(new ByteView(bytes)).buffer()).toThrow(/invalid length/);
  });
});

describe('a reconfig request', () => {
  const LINE = 'server.4=h:2888:3888;h:2181';

  /** Joining, leaving, new members, version. */
  function reconfigBody(joining: string) {
    return (out: JuteWriter): void => {
      out.string(joining);
      out.buffer(null);
      out.buffer(null);
      out.long(-1);
    };
  }

  function asked(): { world: GatewayWorld; peer: Peer } {
    const world = new GatewayWorld();
    const peer = open(world);
    peer.send(
      request(1, opcodes.reconfig, reconfigBody(LINE)),
      request(2, opcodes.exists, readBody('/')),
    );
    world.run();
    return { world, peer };
  }

  it('blocks later requests, and is answered with the configuration', () => {
    const { world, peer } = asked();
    const [asking] = world.reconfigurations;
    expect(asking?.wanted).toMatchObject({ joining: LINE, leaving: null, version: -1 });
    expect(readReplies(peer)).toEqual([]);
    asking!.done(undefined);
    world.run();
    expect(readReplies(peer)).toMatchObject([
      { xid: 1, error: 0 },
      { xid: 2, error: 0 },
    ]);
  });

  it('is rejected with ZooKeeper’s error code', () => {
    const { world, peer } = asked();
    world.reconfigurations[0]!.done(new MesozooError('NEW_CONFIG_NO_QUORUM', 'nobody'));
    world.run();
    expect(readReplies(peer)).toMatchObject([
      { xid: 1, error: -13 },
      { xid: 2, error: 0 },
    ]);
  });

  it('with an unknown outcome closes the connection', () => {
    const { world, peer } = asked();
    world.reconfigurations[0]!.done(new MesozooError('TIMEOUT', 'it may be'));
    world.run();
    expect(readReplies(peer)).toEqual([]);
    expect(peer.isClosed).toBe(true);
  });

  it('needs a super user when the settings come from a zoo.cfg', () => {
    const identities = (reconfigByAnyone: boolean) => {
      const world = new GatewayWorld({ reconfigByAnyone });
      open(world).send(request(1, opcodes.reconfig, reconfigBody(LINE)));
      world.run();
      return world.reconfigurations[0]!.wanted.identities.map(({ scheme }) => scheme);
    };
    expect(identities(true)).toContain('super');
    expect(identities(false)).not.toContain('super');
  });
});
