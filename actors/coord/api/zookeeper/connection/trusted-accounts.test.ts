import { expect, test } from 'vitest';
import { connectRequest, createBody, header, request } from '../testing/frames.ts';
import { GatewayWorld } from '../testing/gateway-world.ts';
import type { JuteWriter } from '../wire/jute.ts';
import { opcodes } from '../wire/opcodes.ts';

const SESSION_REQUIRES_AUTH = -124;

function openPort() {
  const port = { isLocked: true, isTrusted: false };
  const world = new GatewayWorld({
    isLocked: () => port.isLocked,
    isTrustedPeer: () => port.isTrusted,
  });
  let count = 0;
  const connect = (secret?: string) => {
    const peer = world.connect();
    const send = (type: number, body: (out: JuteWriter) => void) => {
      peer.send(request(1, type, body));
      world.run();
      return header(peer.frames().at(-1)!).error;
    };
    peer.send(connectRequest());
    world.run();
    if (secret !== undefined)
      send(opcodes.auth, (out) => {
        out.int(0);
        out.string('digest');
        out.string(secret);
      });
    return { write: () => send(opcodes.create, createBody(`/key-${++count}`, 'value')) };
  };
  const ask = (word: string) => {
    const peer = world.connect();
    peer.send(Buffer.from(word));
    world.run();
    return Buffer.concat(peer.received).toString();
  };
  return { port, connect, ask };
}

test('another account needs a login, which made-up credentials are not', () => {
  const { connect } = openPort();
  expect(connect().write()).toBe(SESSION_REQUIRES_AUTH);
  expect(connect('made:up').write()).toBe(SESSION_REQUIRES_AUTH);
  expect(connect('system:secret').write()).toBe(0);
});

test('a connection keeps the account that it had when it was accepted', () => {
  const { port, connect } = openPort();
  const stranger = connect();
  port.isTrusted = true;
  const trusted = connect();
  expect(stranger.write()).toBe(SESSION_REQUIRES_AUTH);
  port.isTrusted = false;
  expect(trusted.write()).toBe(0);
});

test('another account is served only for as long as NATS admits anonymous clients', () => {
  const { port, connect, ask } = openPort();
  port.isLocked = false;
  const stranger = connect();
  expect(stranger.write()).toBe(0);
  expect(ask('dump')).not.toContain('not executed');
  port.isLocked = true;
  expect(stranger.write()).toBe(SESSION_REQUIRES_AUTH);
});

test.each(['cons', 'crst', 'dump', 'srst', 'wchc', 'wchp'])(
  '%s needs a trusted account',
  (word) => {
    const { port, ask } = openPort();
    expect(ask(word)).toContain('is not executed for this account');
    port.isTrusted = true;
    expect(ask(word)).not.toContain('not executed');
  },
);

test.each(['isro', 'mntr', 'ruok', 'srvr', 'stat', 'wchs'])('%s answers every account', (word) => {
  expect(openPort().ask(word)).toMatch(/^(?!.*not executed)./);
});
