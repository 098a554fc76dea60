/**
 * For any input, the connection gets a reply or is closed, and the coord keeps serving other
 * clients.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaleRuns } from '#tests/long-form.ts';
import {
  connectRequest,
  createBody,
  header,
  readBody,
  request,
  setBody,
} from './testing/frames.ts';
import { GatewayWorld } from './testing/gateway-world.ts';
import type { JuteWriter } from './wire/jute.ts';
import { opcodes } from './wire/opcodes.ts';

const multi = (out: JuteWriter) => {
  out.int(opcodes.create);
  out.bool(false);
  out.int(-1);
  createBody('/m', 'x')(out);
  out.int(opcodes.check);
  out.bool(false);
  out.int(-1);
  out.string('/m');
  out.int(0);
  out.int(-1);
  out.bool(true);
  out.int(-1);
};

const auth = (out: JuteWriter) => {
  out.int(0);
  out.string('digest');
  out.buffer(Buffer.from('ann:secret'));
};

const watches = (out: JuteWriter) => {
  out.long(0);
  for (const paths of [['/a'], ['/b'], [], ['/c'], ['/d']]) out.strings(paths);
};

const real: readonly Buffer[] = [
  connectRequest(),
  request(1, opcodes.create, createBody('/a', 'data')),
  request(2, opcodes.create2, createBody('/a/b-', 'data', 3)),
  request(3, opcodes.createContainer, createBody('/c', '', 4)),
  request(4, opcodes.createTtl, (out) => {
    createBody('/t', '', 5)(out);
    out.long(5000);
  }),
  request(5, opcodes.getData, readBody('/a', true)),
  request(6, opcodes.getChildren2, readBody('/', true)),
  request(7, opcodes.setData, setBody('/a', 'more')),
  request(8, opcodes.setAcl, (out) => {
    out.string('/a');
    out.acl([{ permissions: 31, scheme: 'digest', id: 'ann:hash' }]);
    out.int(-1);
  }),
  request(9, opcodes.multi, multi),
  request(10, opcodes.sync, (out) => out.string('/a')),
  request(-4, opcodes.auth, auth),
  request(13, opcodes.sasl, (out) => out.buffer(Buffer.alloc(0))),
  request(14, opcodes.sasl, (out) =>
    out.buffer(Buffer.from('username="ann",nc=00000001,nonce="x\\"')),
  ),
  request(-8, opcodes.setWatches2, watches),
  request(11, opcodes.addWatch, (out) => {
    out.string('/');
    out.int(1);
  }),
  request(12, opcodes.delete, (out) => {
    out.string('/a');
    out.int(-1);
  }),
  request(13, opcodes.check, (out) => {
    out.string('/a');
    out.int(-1);
  }),
  request(-2, opcodes.ping),
  request(14, opcodes.whoAmI),
  request(15, opcodes.closeSession),
];

const mutated = fc
  .tuple(
    fc.constantFrom(...real),
    fc.array(fc.tuple(fc.nat(200), fc.integer({ min: 0, max: 255 })), { maxLength: 6 }),
  )
  .map(([bytes, changes]) => {
    const copy = Buffer.from(bytes);
    for (const [at, value] of changes) copy[at % copy.length] = value;
    return copy;
  });
/** Like the above, but with a correct length prefix, so that the body is parsed. */
const mutatedBody = mutated.map((bytes) => {
  bytes.writeInt32BE(bytes.length - 4);
  return bytes;
});
const noise = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes));
const body = noise.map((bytes) => {
  const length = Buffer.alloc(4);
  length.writeInt32BE(bytes.length);
  return Buffer.concat([length, bytes]);
});
/** Arbitrary values for every field of every request type. */
const NO_AUTH = -102;
const users = new Map([['ann', 'secret']]);
const int = fc.oneof(fc.integer(), fc.constantFrom(-1, 0, 1, 31, 2 ** 31 - 1, -(2 ** 31)));
const wild = fc
  .tuple(
    fc.constantFrom(...Object.values(opcodes)),
    fc.constantFrom('/', '/a', '/a/', '', 'x', '/\u0000', '/a/b/c', '/zookeeper/config'),
    fc.tuple(int, int, int, int),
    fc.constantFrom('world', 'digest', 'auth', 'ip', 'super', 'sasl', ''),
    fc.constantFrom('anyone', 'ann:hash', '', '127.0.0.1', '::/129', '1.2.3.4/33'),
    fc.nat(2 ** 45),
  )
  .map(([type, path, [one, two, three, four], scheme, id, long]) =>
    request(one, type, (out) => {
      out.string(path);
      if (type !== opcodes.setAcl) out.buffer(one % 3 === 0 ? null : Buffer.from('data'));
      out.acl([{ permissions: two, scheme, id }]);
      out.int(three % 2 === 0 ? four : three & 7);
      out.long(long);
    }),
  );
const cut = fc.tuple(fc.constantFrom(...real), fc.nat(100)).map(([bytes, at]) => {
  const short = Buffer.from(bytes.subarray(0, Math.max(4, bytes.length - at)));
  short.writeInt32BE(short.length - 4);
  return short;
});
const anything = fc.oneof(
  { weight: 4, arbitrary: mutatedBody },
  { weight: 4, arbitrary: wild },
  { weight: 2, arbitrary: fc.constantFrom(...real) },
  { weight: 2, arbitrary: cut },
  mutated,
  body,
  noise,
);

describe('arbitrary client input', () => {
  it('closes at most its own connection', async () => {
    await fc.assert(
      fc.property(fc.array(anything, { maxLength: 20 }), fc.boolean(), (sent, isGreeted) => {
        const world = new GatewayWorld({}, { saslUsers: users });
        const bad = world.connect();
        if (isGreeted) bad.send(connectRequest());
        world.run();
        for (const bytes of sent) {
          bad.send(bytes);
          world.run();
        }
        const good = world.connect();
        good.send(connectRequest());
        world.run();
        good.send(request(1, opcodes.create, createBody('/good', 'x')));
        good.send(request(2, opcodes.exists, readBody('/')));
        world.run();
        const [created, seen] = good.frames().slice(-2).map(header);
        // The fuzzing client may legitimately have changed the root's ACL.
        expect([0, NO_AUTH]).toContain(created?.error);
        expect(seen).toMatchObject({ xid: 2, error: 0 });
      }),
      { numRuns: scaleRuns(2000) },
    );
  });

  it('may arrive in any chunks', async () => {
    const whole = Buffer.concat(real.slice(0, -1));
    const answersTo = (pieces: readonly Buffer[]) => {
      const world = new GatewayWorld();
      const peer = world.connect();
      for (const piece of pieces) {
        peer.send(piece);
        world.run();
      }
      return peer.frames().map(header);
    };
    const expected = answersTo(real.slice(0, -1)).map(({ xid }) => xid);
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 60 }), { minLength: 1 }), (sizes) => {
        const pieces: Buffer[] = [];
        for (let at = 0, turn = 0; at < whole.length; turn++) {
          const size = sizes[turn % sizes.length]!;
          pieces.push(whole.subarray(at, at + size));
          at += size;
        }
        expect(answersTo(pieces).map(({ xid }) => xid)).toEqual(expected);
      }),
      { numRuns: scaleRuns(100) },
    );
  });
});
