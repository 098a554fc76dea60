/** Session cases: the handshake, moving a session between connections, closing and expiry. */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import type { ConnectRequest } from '../wire/connection.ts';
import { createFlags } from '../wire/records.ts';
import { closeSession, create, exists, getData, ping, setData } from '../wire/requests.ts';

const x = `${t}/x`;
const { ephemeral } = createFlags;

const handshakeCase = (name: string, connectRequest: ConnectRequest): ConformanceCase => ({
  name,
  async run({ a }) {
    await a.connect(connectRequest);
    await a.request(exists(t));
  },
});
/** A handshake after which the server closes the connection, with or without a response. */
const rejectedHandshakeCase = (name: string, connectRequest: ConnectRequest): ConformanceCase => ({
  name,
  async run({ a }) {
    await a.startHandshake(connectRequest);
    await a.waitForClose();
  },
});

const cases: readonly ConformanceCase[] = [
  handshakeCase('handshake', { readOnly: false }),
  handshakeCase('handshake of an old client, without readOnly', {}),
  handshakeCase('handshake of a read-only client', { readOnly: true }),
  handshakeCase('handshake with another protocol version', { protocolVersion: 7, readOnly: false }),
  handshakeCase('handshake with too short a timeout', { timeoutMs: 1, readOnly: false }),
  handshakeCase('handshake with too long a timeout', { timeoutMs: 10_000_000, readOnly: false }),
  handshakeCase('handshake with a negative timeout', { timeoutMs: -1, readOnly: false }),
  handshakeCase('handshake with a password but no session', {
    password: Buffer.alloc(16, 7),
    readOnly: false,
  }),
  handshakeCase('handshake with a short password', { password: Buffer.alloc(3), readOnly: false }),
  rejectedHandshakeCase('handshake with an unknown session', {
    sessionId: 0x1234n,
    readOnly: false,
  }),
  rejectedHandshakeCase('handshake with a future zxid', {
    lastZxidSeen: 1n << 62n,
    readOnly: false,
  }),
  {
    name: 'a session resumes with its password',
    async run({ a, b }) {
      await a.request(create(x, { flags: ephemeral }));
      a.drop();
      await a.connect(buildResumeRequest(a));
      await a.request(exists(x));
      await b.request(exists(x));
    },
  },
  {
    name: 'a session does not resume with a wrong password',
    async run({ a, b }) {
      await a.request(create(x, { flags: ephemeral }));
      const { session, password, lastZxid } = a;
      await b.startHandshake({
        sessionId: session,
        password: Buffer.alloc(16, 7),
        lastZxidSeen: lastZxid,
        readOnly: false,
      });
      await b.waitForClose();
      a.drop();
      await a.connect({ sessionId: session, password, lastZxidSeen: lastZxid, readOnly: false });
      await a.request(exists(x));
    },
  },
  {
    name: 'a session resumes with another timeout',
    async run({ a }) {
      await a.connect({ timeoutMs: 6000, readOnly: false });
      a.drop();
      await a.connect({ ...buildResumeRequest(a), timeoutMs: 8000 });
      await a.request(exists(t));
    },
  },
  {
    name: 'a session moves to another connection, and the old one ends',
    async run({ a, b }) {
      await a.request(create(x, { flags: ephemeral }));
      await b.connect(buildResumeRequest(a));
      await a.waitForClose();
      await b.request(exists(x));
    },
  },
  {
    name: 'watches are not restored automatically',
    async run({ a, b }) {
      await a.request(create(x));
      await a.request(getData(x, true));
      a.drop();
      await a.connect(buildResumeRequest(a));
      await a.request(exists(t));
      await b.request(setData(x, 'y'));
    },
  },
  {
    name: 'closeSession deletes the ephemerals',
    async run({ a, b }) {
      await a.request(create(x, { flags: ephemeral }));
      await a.request(closeSession());
      await a.waitForClose();
      await b.request(exists(x));
    },
  },
  {
    name: 'a closed session does not resume',
    async run({ a, b }) {
      await a.request(closeSession());
      await a.waitForClose();
      await b.startHandshake(buildResumeRequest(a));
      await b.waitForClose();
    },
  },
  {
    name: 'a session without heartbeats expires, and its ephemerals are deleted',
    async run({ a, b }) {
      await a.connect({ timeoutMs: 4000, readOnly: false });
      await a.request(create(x, { flags: ephemeral }));
      await b.request(exists(x, true));
      a.drop();
      await b.waitForEvents();
      await b.request(exists(x));
      await a.startHandshake(buildResumeRequest(a));
      await a.waitForClose();
    },
  },
  {
    name: 'ping among requests',
    async run({ a }) {
      await a.request<unknown>(create(x), ping(), getData(x), ping());
    },
  },
  {
    name: 'a hundred pipelined requests are answered in order',
    async run({ a }) {
      await a.request<unknown>(
        create(x),
        ...Array.from({ length: 50 }, (_, index) => [setData(x, `${index}`), getData(x)]).flat(),
      );
    },
  },
];

function buildResumeRequest(from: {
  session: bigint;
  password: Buffer;
  lastZxid: bigint;
}): ConnectRequest {
  return {
    sessionId: from.session,
    password: from.password,
    lastZxidSeen: from.lastZxid,
    readOnly: false,
  };
}

export const sessionCases: CaseGroup = { group: 'sessions', cases };
