/** Read-only mode on a coord without a quorum, and linearizable reads. */
import { describe, expect, it } from 'vitest';
import {
  connectRequest,
  createBody,
  header,
  parseConnectResponse,
  readBody,
  request,
  setBody,
} from './testing/frames.ts';
import { GatewayWorld, type Peer } from './testing/gateway-world.ts';
import { opcodes } from './wire/opcodes.ts';

const NOT_READ_ONLY = -119;
const NO_PASSWORD = Buffer.alloc(16);

/** Creates `/a` with the returned client, then loses contact with the quorum for `ms`. */
function cutOff(settings = {}, ms = 2_000) {
  const world = new GatewayWorld(settings);
  const writer = connected(world, connectRequest());
  writer.send(request(1, opcodes.create, createBody('/a', 'x')));
  world.run();
  world.isInContact = false;
  world.nowMs += ms;
  world.gateway.sweep();
  return { world, writer };
}

function connected(world: GatewayWorld, handshake: Buffer): Peer {
  const peer = world.connect();
  peer.send(handshake);
  world.run();
  return peer;
}

function errors(world: GatewayWorld, peer: Peer, ...requests: readonly Buffer[]): number[] {
  const before = peer.frames().length;
  peer.send(...requests);
  world.gateway.flush();
  return peer
    .frames()
    .slice(before)
    .map((reply) => header(reply).error);
}

describe('a coord without a quorum', () => {
  it('serves reads to read-only clients, and rejects requests that need the quorum', () => {
    const { world } = cutOff();
    const reader = connected(world, connectRequest('', NO_PASSWORD, 0, true));
    expect(parseConnectResponse(reader.frames()[0]!).isReadOnly).toBe(true);
    const replies = errors(
      world,
      reader,
      request(1, opcodes.getData, readBody('/a')),
      request(2, opcodes.setData, setBody('/a', 'y')),
      request(3, opcodes.sync, (out) => out.string('/a')),
      request(-2, opcodes.ping),
    );
    expect(replies).toEqual([0, NOT_READ_ONLY, NOT_READ_ONLY, 0]);
    expect(Buffer.from(world.state.get('/a', []).data).toString()).toBe('x');
    reader.send(request(4, opcodes.closeSession));
    expect(reader.isClosed).toBe(true);
  });

  it('rejects other clients, and disconnects read-write ones', () => {
    const { world, writer } = cutOff();
    expect(writer.isClosed).toBe(true);
    const other = world.connect();
    other.send(connectRequest());
    world.gateway.sweep();
    expect(other.isClosed).toBe(true);
    expect(other.frames()).toEqual([]);
  });

  it('checks session passwords, and never reports an unknown session as expired', () => {
    const { world, writer } = cutOff();
    const { session, password } = parseConnectResponse(writer.frames()[0]!);
    const back = connected(world, connectRequest(session, password, 0, true));
    expect(parseConnectResponse(back.frames()[0]!)).toMatchObject({ session, isReadOnly: true });
    for (const unknown of [
      connectRequest(session, NO_PASSWORD, 0, true),
      connectRequest('01'.repeat(8), NO_PASSWORD, 0, true),
    ]) {
      const peer = connected(world, unknown);
      expect(peer.frames()).toEqual([]);
      expect(peer.isClosed).toBe(true);
    }
  });

  it('disconnects read-only clients when the quorum is back', () => {
    const { world } = cutOff();
    const reader = connected(world, connectRequest('', NO_PASSWORD, 0, true));
    world.isInContact = true;
    world.gateway.sweep();
    expect(reader.isClosed).toBe(true);
    expect(
      parseConnectResponse(connected(world, connectRequest('', NO_PASSWORD, 0, true)).frames()[0]!)
        .isReadOnly,
    ).toBe(false);
  });

  it('admits no client unless readonlymode.enabled is set', () => {
    const { world } = cutOff({ readOnlyModeEnabled: false });
    expect(connected(world, connectRequest('', NO_PASSWORD, 0, true)).isClosed).toBe(true);
  });
});

describe('reads with linearizableReads', () => {
  it('wait for a read index and keep their order; pings do not wait', () => {
    const world = new GatewayWorld({ linearizableReads: true });
    const peer = connected(world, connectRequest());
    const before = peer.frames().length;
    peer.send(
      request(-2, opcodes.ping),
      request(1, opcodes.exists, readBody('/a')),
      request(2, opcodes.create, createBody('/a', 'x')),
      request(3, opcodes.exists, readBody('/a')),
    );
    world.gateway.flush();
    const xids = () =>
      peer
        .frames()
        .slice(before)
        .map((reply) => header(reply).xid);
    expect(xids()).toEqual([-2]);
    world.run();
    expect(xids()).toEqual([-2, 1, 2, 3]);
    peer.send(request(4, opcodes.getData, readBody('/a')));
    world.gateway.flush();
    expect(xids()).toEqual([-2, 1, 2, 3]);
    world.completeReadIndexes();
    world.gateway.flush();
    expect(xids()).toEqual([-2, 1, 2, 3, 4]);
  });
});
