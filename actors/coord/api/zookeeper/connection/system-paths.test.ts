import { expect, test } from 'vitest';
import {
  connectRequest,
  createBody,
  header,
  readBody,
  request,
  setBody,
} from '../testing/frames.ts';
import { GatewayWorld } from '../testing/gateway-world.ts';
import type { JuteWriter } from '../wire/jute.ts';
import { opcodes } from '../wire/opcodes.ts';

type Body = (out: JuteWriter) => void;
const NO_AUTH = -102;
const SECRET = 'only for the system';

/** The system's znodes have open ACLs here, so only the port's own rule can protect them. */
function openLockedPort() {
  let isLocked = false;
  const world = new GatewayWorld({ isLocked: () => isLocked });
  const connect = () => {
    const peer = world.connect();
    peer.send(connectRequest());
    world.run();
    const send = (type: number, body: Body) => {
      peer.send(request(1, type, body));
      world.run();
      return header(peer.frames().at(-1)!).error;
    };
    return { send, received: () => Buffer.concat(peer.frames()).toString('latin1') };
  };
  const { send } = connect();
  for (const path of ['/mesos', '/mesozoo', '/mesozoo/users', '/mesozoology'])
    expect(send(opcodes.create, createBody(path, SECRET))).toBe(0);
  isLocked = true;
  return connect;
}

const withInt = (path: string, value: number) => (out: JuteWriter) => {
  out.string(path);
  out.int(value);
};
const digest = (secret: string) => (out: JuteWriter) => {
  out.int(0);
  out.string('digest');
  out.string(secret);
};
const multi = (type: number, body: Body) => (out: JuteWriter) => {
  for (const isLast of [false, true]) {
    out.int(isLast ? -1 : type);
    out.bool(isLast);
    out.int(-1);
    if (!isLast) body(out);
  }
};

test.each<[string, number, Body, number]>([
  ['reading the data', opcodes.getData, readBody('/mesozoo/users'), NO_AUTH],
  ['listing', opcodes.getChildren, readBody('/mesozoo'), NO_AUTH],
  ['listing with a Stat', opcodes.getChildren2, readBody('/mesozoo'), NO_AUTH],
  ['reading the ACL', opcodes.getAcl, (out) => out.string('/mesozoo'), NO_AUTH],
  ['writing', opcodes.setData, setBody('/mesozoo/users', ''), NO_AUTH],
  ['deleting the empty election', opcodes.delete, withInt('/mesos', -1), NO_AUTH],
  ['joining the election', opcodes.create, createBody('/mesos/json.info_0', ''), NO_AUTH],
  ['finding the master', opcodes.getChildren, readBody('/mesos'), 0],
  ['reading a similar name', opcodes.getData, readBody('/mesozoology'), 0],
])('checks who is %s while credentials are required', (_, type, body, error) => {
  const connect = openLockedPort();
  const [stranger, system] = [connect(), connect()];
  stranger.send(opcodes.auth, digest('system:guessed'));
  expect(stranger.send(type, body)).toBe(error);
  system.send(opcodes.auth, digest('system:secret'));
  expect(system.send(type, body)).toBe(0);
});

test('neither a multi nor a recursive watch reaches the withheld znodes', () => {
  const connect = openLockedPort();
  const [stranger, system] = [connect(), connect()];
  stranger.send(opcodes.multiRead, multi(opcodes.getData, readBody('/mesozoo/users')));
  stranger.send(opcodes.multi, multi(opcodes.delete, withInt('/mesos', -1)));
  expect(stranger.send(opcodes.exists, readBody('/mesos'))).toBe(0);
  stranger.send(opcodes.addWatch, withInt('/', 1));
  system.send(opcodes.auth, digest('system:secret'));
  for (const path of ['/mesozoo/users/ada', '/public'])
    system.send(opcodes.create, createBody(path, ''));
  expect(stranger.received()).toContain('/public');
  expect(stranger.received()).not.toMatch(new RegExp(`ada|${SECRET}`));
});
