/**
 * Conformance suite for the Http port, shared by the real and the simulated implementation. `until`
 * runs the environment until a condition holds, and fails if it never does.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import type { Http, HttpAddress, HttpReply, HttpRequest, HttpStream } from '#actors/ports/actor.ts';

export interface ClientRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

/** The part of a response that has arrived so far. */
export interface ClientAnswer {
  status: number | undefined;
  /** Header names are lowercase. */
  headers: Readonly<Record<string, string>>;
  bytes: number;
  /** The start of the body. */
  text: string;
  isEnded: boolean;
}

/** A client with one keep-alive connection. */
export interface HttpClient {
  ask(request: ClientRequest): ClientAnswer;
  /** Stops reading until `resume`. */
  pause(): void;
  resume(): void;
  leave(): void;
}

export interface HttpUnderTest {
  readonly http: Http;
  /** An unused address. */
  readonly address: HttpAddress;
  connect(): HttpClient;
  until(holds: () => boolean): Promise<void>;
}

const text = (value: string) => new TextEncoder().encode(value);
const PLAIN = { status: 200, contentType: 'text/plain; charset=utf-8' } as const;
const UPLOAD_TYPE = 'application/recordio';
const BODY_BYTES_MAX = 1000;

export function httpConformance(name: string, create: () => Promise<HttpUnderTest>): void {
  describe(`${name} conforms to the Http port`, () => {
    let world: HttpUnderTest;
    let handler: (request: HttpRequest, reply: HttpReply) => void;
    beforeAll(async () => {
      world = await create();
      world.http.listen(
        { ...world.address, bodyBytesMax: BODY_BYTES_MAX, uploadType: UPLOAD_TYPE },
        (request, reply) => handler(request, reply),
        (reason) => expect.unreachable(reason),
      );
    });
    const answered = async (client: HttpClient, request: ClientRequest) => {
      const answer = client.ask(request);
      await world.until(() => answer.isEnded);
      return answer;
    };

    it('delivers the request, and the response with its headers', async () => {
      const asked: HttpRequest[] = [];
      handler = (request, reply) => {
        asked.push(request);
        reply({ ...PLAIN, status: 202, headers: { 'Mesos-Stream-Id': 'abc' }, body: 'grüße' });
      };
      const answer = await answered(world.connect(), {
        method: 'POST',
        path: '/api/v1/scheduler',
        body: text('{"type":"SUBSCRIBE"}'),
        headers: { 'Content-Type': 'application/json' },
      });
      expect(asked).toHaveLength(1);
      expect(asked[0]).toMatchObject({ method: 'POST', path: '/api/v1/scheduler' });
      expect(asked[0]!.headers.get('content-type')).toBe('application/json');
      expect(new TextDecoder().decode(asked[0]!.body)).toBe('{"type":"SUBSCRIBE"}');
      expect(answer).toMatchObject({ status: 202, text: 'grüße' });
      expect(answer.headers).toMatchObject({
        'content-type': PLAIN.contentType,
        'mesos-stream-id': 'abc',
      });
    });

    it('sends delayed binary responses to consecutive requests on one connection', async () => {
      const waiting: (() => void)[] = [];
      handler = ({ path }, reply) =>
        waiting.push(() => reply({ ...PLAIN, body: text(`page ${path}`) }));
      const client = world.connect();
      for (const path of ['/a', '/b', '/c']) {
        const answer = client.ask({ method: 'GET', path });
        await world.until(() => waiting.length > 0);
        waiting.pop()!();
        await world.until(() => answer.isEnded);
        expect(answer.text).toBe(`page ${path}`);
      }
    });

    it('a response to HEAD has no body, whether buffered or streamed', async () => {
      const client = world.connect();
      handler = (_, reply) => reply({ ...PLAIN, body: 'unseen' });
      expect(await answered(client, { method: 'HEAD', path: '/' })).toMatchObject({ bytes: 0 });
      handler = (_, reply) => {
        const stream = reply.stream(PLAIN, { gone: () => undefined });
        stream.write(text('unseen'));
        stream.end();
      };
      expect(await answered(client, { method: 'HEAD', path: '/' })).toMatchObject({ bytes: 0 });
    });

    it('accepts a body up to the limit, responds 413 to a larger one, and keeps the connection', async () => {
      const taken: number[] = [];
      handler = ({ body }, reply) => {
        taken.push(body.length);
        reply({ ...PLAIN, body: '' });
      };
      const client = world.connect();
      const post = (bytes: number) => ({
        method: 'POST',
        path: '/',
        body: new Uint8Array(bytes),
      });
      const statuses: (number | undefined)[] = [];
      for (const bytes of [BODY_BYTES_MAX, BODY_BYTES_MAX + 1, 1_000_000, 1])
        statuses.push((await answered(client, post(bytes))).status);
      expect(statuses).toEqual([200, 413, 413, 200]);
      expect(taken).toEqual([BODY_BYTES_MAX, 1]);
    });

    it('a response may consist of chunks and have no content type', async () => {
      handler = (_, reply) => reply({ status: 200, body: [text('one'), text(''), text('two')] });
      const answer = await answered(world.connect(), { method: 'GET', path: '/' });
      expect(answer).toMatchObject({ text: 'onetwo', headers: { 'content-length': '6' } });
      expect(answer.headers).not.toHaveProperty('content-type');
    });

    it('an upload has no size limit, and an unread upload leaves the connection usable', async () => {
      const client = world.connect();
      const request = {
        method: 'POST',
        path: '/',
        headers: { 'Content-Type': UPLOAD_TYPE },
        body: new Uint8Array(5000),
      };
      handler = (_, reply) => reply({ ...PLAIN, body: 'no' });
      expect((await answered(client, request)).text).toBe('no');
      handler = ({ upload }, reply) => {
        const pieces: Uint8Array[] = [];
        upload!.read({
          data: (bytes) => pieces.push(bytes),
          end: (isWhole) => reply({ ...PLAIN, body: `${Buffer.concat(pieces).length} ${isWhole}` }),
        });
      };
      expect((await answered(client, request)).text).toBe('5000 true');
    });

    it('reports a client that disconnects before its response, and an aborted stream', async () => {
      const told: string[] = [];
      const client = world.connect();
      handler = ({ whenGone }) => {
        whenGone?.(() => told.push('left'));
        client.leave();
      };
      client.ask({ method: 'GET', path: '/' });
      await world.until(() => told.length === 1);
      handler = ({ whenGone }, reply) => {
        whenGone?.(() => told.push('must not be called after the response'));
        reply.stream(PLAIN, { gone: () => told.push('gone') }).abort();
        told.push('cut off');
      };
      world.connect().ask({ method: 'GET', path: '/' });
      await world.until(() => told.includes('gone'));
      expect(told).toEqual(['left', 'cut off', 'gone']);
    });

    it('a stream delivers each chunk at once, and its end keeps the connection open', async () => {
      let stream: HttpStream | undefined;
      handler = (_, reply) => {
        stream = reply.stream(PLAIN, {
          gone: () => expect.unreachable('the client has not disconnected'),
        });
      };
      const client = world.connect();
      const answer = client.ask({ method: 'POST', path: '/', body: text('{}') });
      await world.until(() => answer.status === 200);
      for (const piece of ['one', 'two']) {
        stream!.write(text(piece));
        await world.until(() => answer.text.endsWith(piece));
        expect(answer.isEnded).toBe(false);
      }
      stream!.end();
      stream!.write(text('too late'));
      await world.until(() => answer.isEnded);
      expect(answer.text).toBe('onetwo');
      handler = (_, reply) => reply({ ...PLAIN, body: 'next' });
      expect((await answered(client, { method: 'GET', path: '/' })).text).toBe('next');
    });

    it('a disconnect is reported to the stream once, and later writes are ignored', async () => {
      let gone = 0;
      let stream: HttpStream | undefined;
      handler = (_, reply) => {
        stream = reply.stream(PLAIN, { gone: () => gone++ });
      };
      const client = world.connect();
      const answer = client.ask({ method: 'GET', path: '/' });
      await world.until(() => answer.status === 200);
      client.leave();
      await world.until(() => gone > 0);
      stream!.write(text('into the void'));
      stream!.end();
      expect([gone, answer.text]).toEqual([1, '']);
    });

    it('a disconnect before the response starts is reported asynchronously', async () => {
      let reply: HttpReply | undefined;
      let gone = 0;
      handler = (_, given) => {
        reply = given;
      };
      const client = world.connect();
      client.ask({ method: 'GET', path: '/' });
      await world.until(() => reply !== undefined);
      client.leave();
      // Other requests give the server time to notice the disconnect.
      const first = reply!;
      handler = (_, given) => given({ ...PLAIN, body: '' });
      for (let round = 0; round < 5; round++)
        await answered(world.connect(), { method: 'GET', path: '/' });
      const stream = first.stream(PLAIN, { gone: () => gone++ });
      stream.write(text('into the void'));
      expect(gone).toBe(0);
      await world.until(() => gone > 0);
    });

    it('reports the bytes buffered for a slow reader, and when they have drained', async () => {
      const bytes = 16 * 1024 * 1024;
      let stream: HttpStream | undefined;
      let drained = 0;
      handler = (_, reply) => {
        stream = reply.stream(PLAIN, { gone: () => undefined, drained: () => drained++ });
      };
      const client = world.connect();
      const answer = client.ask({ method: 'GET', path: '/' });
      await world.until(() => answer.status === 200);
      // Sending the head alone may already have triggered a drain.
      drained = 0;
      client.pause();
      stream!.write(new Uint8Array(bytes));
      expect(stream!.waitingBytes).toBeGreaterThan(bytes / 2);
      expect(drained).toBe(0);
      client.resume();
      await world.until(() => drained > 0 && answer.bytes === bytes);
      expect(stream!.waitingBytes).toBe(0);
      stream!.end();
    });

    it('reports that its address is in use', async () => {
      const reasons: string[] = [];
      world.http.listen(
        world.address,
        () => expect.unreachable('no request is expected'),
        (reason) => reasons.push(reason),
      );
      await world.until(() => reasons.length > 0);
      expect(reasons).toHaveLength(1);
    });
  });
}
