/** The RFC 4752 exchange against a fake Kerberos, which signs by prefixing "signed:". */
import { describe, expect, it } from 'vitest';
import type { Gss } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { defaultRules } from '../config/kerberos-name.ts';
import type { GatewaySettings } from '../config/settings.ts';
import { connectRequest, header, request } from '../testing/frames.ts';
import { GatewayWorld } from '../testing/gateway-world.ts';
import { opcodes } from '../wire/opcodes.ts';
import { GssapiServer } from './gssapi.ts';

const SEAL = 'signed:';

/** Authenticates the principal named in the token, at the `steps`th token. */
class FakeGss implements Gss {
  readonly defaultRealm = 'HERE';
  open = 0;
  private readonly steps: number;
  private readonly answer: string;

  constructor(steps = 1, answer = '') {
    this.steps = steps;
    this.answer = answer;
  }

  accept() {
    this.open += 1;
    let [count, isOpen] = [0, true];
    return {
      step: (token: Uint8Array) => {
        const text = Buffer.from(token).toString();
        if (text === 'garbage') throw new MesozooError('AUTH_FAILED', 'no token');
        count += 1;
        const principal = count >= this.steps ? text : undefined;
        return { token: Buffer.from(principal === undefined ? 'go on' : this.answer), principal };
      },
      wrap: (message: Uint8Array) => Buffer.concat([Buffer.from(SEAL), message]),
      unwrap: (message: Uint8Array) => {
        const bytes = Buffer.from(message);
        if (!bytes.toString('latin1').startsWith(SEAL))
          throw new MesozooError('AUTH_FAILED', 'no seal');
        return bytes.subarray(SEAL.length);
      },
      dispose: () => {
        if (isOpen) this.open -= 1;
        isOpen = false;
      },
    };
  }
}

const signed = (...bytes: (number | string)[]) =>
  Buffer.concat(
    [SEAL, ...bytes].map((each) => Buffer.from(typeof each === 'string' ? each : [each])),
  );
const offer = signed(1, 0, 0, 0);
const choice = signed(1, 0, 0, 0, 'somebody else');

describe('GSSAPI', () => {
  const server = (gss: Gss) =>
    new GssapiServer({
      gss,
      toIdentity: (principal) => (principal === 'nobody' ? undefined : `known ${principal}`),
    });
  const said = (one: GssapiServer, ...tokens: (string | Buffer)[]) =>
    tokens.map((token) => one.evaluate(Buffer.from(token)));

  it('offers no security layer, and identifies the client by its principal', () => {
    const gss = new FakeGss();
    expect(said(server(gss), 'alice@HERE', choice)).toEqual([
      { kind: 'challenge', token: offer },
      { kind: 'proven', user: 'known alice@HERE', token: null },
    ]);
    expect(gss.open).toBe(0);
  });

  it('completes mutual authentication before it makes its offer', () => {
    const gss = new FakeGss(1, 'proof');
    expect(said(server(gss), 'alice@HERE', '', choice)).toMatchObject([
      { kind: 'challenge', token: Buffer.from('proof') },
      { kind: 'challenge', token: offer },
      { kind: 'proven' },
    ]);
  });

  it('limits the number of tokens', () => {
    const kinds = (steps: number) =>
      said(server(new FakeGss(steps)), '1', '2', '3', '4').map(({ kind }) => kind);
    expect(kinds(4)).toEqual(['challenge', 'challenge', 'challenge', 'challenge']);
    expect(kinds(9)).toEqual(['challenge', 'challenge', 'challenge', 'refused']);
  });

  it.each([
    ['an invalid token', ['garbage'], 'no token'],
    ['a choice that is not signed', ['alice', 'choice'], 'no seal'],
    ['a choice of encryption', ['alice', signed(4, 0, 0, 0)], /not offered/],
    ['no choice', ['alice', signed(0, 0, 0, 0)], /not offered/],
    ['half a choice', ['alice', signed(1, 0)], /not offered/],
    [
      'a principal without an identity',
      ['nobody', choice],
      /^nobody is not a user or host principal/,
    ],
    ['an extra token', ['alice', choice, 'alice'], 'the exchange is over'],
    ['an extra token after a refusal', ['garbage', 'alice'], 'the exchange is over'],
  ])('rejects %s, and releases the context', (_name, tokens, reason) => {
    const gss = new FakeGss();
    expect(said(server(gss), ...tokens).at(-1)).toEqual({
      kind: 'refused',
      reason: typeof reason === 'string' ? reason : expect.stringMatching(reason),
    });
    expect(gss.open).toBe(0);
  });
});

describe('in a connection', () => {
  const sasl = {
    configPath: '',
    section: 'Server',
    superPassword: undefined,
    superUsers: ['root'],
    allowsFailed: false,
    kerberos: {
      configPath: undefined,
      needsDefaultRealm: false,
      rules: defaultRules,
      removesHost: false,
      removesRealm: true,
    },
  };

  function open(settings: Partial<GatewaySettings> = {}) {
    const gss = new FakeGss();
    const world = new GatewayWorld({ sasl, ...settings }, { gss });
    const peer = world.connect();
    peer.send(connectRequest());
    world.run();
    const sendRequest = (...sent: Buffer[]) => {
      const before = peer.frames().length;
      peer.send(...sent);
      world.run();
      return peer.frames().slice(before);
    };
    const tokens = (...all: (string | Buffer)[]) =>
      all.flatMap((one) =>
        sendRequest(request(9, opcodes.sasl, (out) => out.buffer(Buffer.from(one)))),
      );
    return { gss, peer, sendRequest, tokens, run: () => world.run() };
  }

  it('the mapped principal becomes an identity, and a super user if configured', () => {
    for (const [principal, shown] of [
      ['alice@HERE', 'alice'],
      ['alice@THERE', 'alice@THERE'],
      ['root@HERE', 'super'],
    ] as const) {
      const { tokens, sendRequest, gss } = open();
      const [first, last] = tokens(principal, choice);
      expect(first?.subarray(20)).toEqual(offer);
      expect([header(last as Buffer).error, last?.readInt32BE(16)]).toEqual([0, -1]);
      expect(sendRequest(request(1, opcodes.whoAmI)).toString()).toContain(shown);
      expect(gss.open).toBe(0);
    }
  });

  it('a client that fails is disconnected, unless failed clients are allowed', () => {
    const outcome = (settings: Partial<GatewaySettings>) => {
      const { tokens, peer } = open(settings);
      const [reply] = tokens('garbage');
      return [header(reply as Buffer).error, peer.isClosed];
    };
    expect(outcome({})).toEqual([-115, true]);
    expect(outcome({ enforcedAuthSchemes: ['sasl'] })).toEqual([-124, true]);
    expect(outcome({ sasl: { ...sasl, allowsFailed: true } })).toEqual([0, false]);
  });

  it('a client that disconnects mid-exchange leaks nothing', () => {
    const { tokens, peer, gss, run } = open();
    tokens('alice@HERE');
    expect(gss.open).toBe(1);
    peer.handlers?.closed();
    run();
    expect(gss.open).toBe(0);
  });
});
