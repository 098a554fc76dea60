import { beforeEach, describe, expect, test } from 'vitest';
import type { WebhookPost } from '#protocol/cluster/alert-api.ts';
import { isMuted, type Problem } from '#protocol/cluster/problems.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import { masterEndpoints } from '#protocol/nats/endpoints.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import type { HttpClient, HttpClientRequest, HttpOutcome } from '../../ports/http-client.ts';
import { Seal } from '../../shared/auth/seal.ts';
import { toDeferred } from '../../shared/scheduler/handlers.ts';
import { FakeClock } from '../../testing/fake-clock.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { FakeTree } from '../operators/testing/fake-tree.ts';
import { ProblemRegistry } from '../problems/registry.ts';
import { Alerts } from './alerts.ts';

const URL = 'https://chat.example/hooks/TOKEN';
const reply = (status: number, bodyStart = '') => ({ status, bodyStart });

/** Successive leaders with one tree, and the receivers of their requests. */
class Fixture {
  readonly clock = new FakeClock();
  readonly tree = new FakeTree();
  present: Problem[] = [];
  posts: WebhookPost[] = [];
  heartbeats = 0;
  writes = 0;
  requests: HttpClientRequest[] = [];
  failures: { webhook?: HttpOutcome; heartbeat?: HttpOutcome } = {};
  answer = (_request: HttpClientRequest): HttpOutcome => reply(200);
  responseMs = 100;
  isReachable = true;
  canCommit = true;
  registry!: ProblemRegistry;
  private alerts!: Alerts;
  private effects: (() => void)[] = [];

  private readonly httpClient: HttpClient = {
    send: (request, done) => {
      const { body } = request;
      const outcome = this.failures[body ? 'webhook' : 'heartbeat'] ?? this.answer(request);
      const isAccepted = 'status' in outcome && outcome.status === 200;
      if (isAccepted && body) this.requests.push(request);
      if (isAccepted && body?.startsWith('{')) this.posts.push(JSON.parse(body));
      if (isAccepted && !body) this.heartbeats += 1;
      this.clock.after(this.responseMs, () => done(outcome));
    },
  };

  elect(secret = 'system:secret'): void {
    this.clock.clear();
    this.effects = [];
    this.registry = new ProblemRegistry(() => false);
    this.registry.add(() => this.present);
    this.alerts = new Alerts({
      clock: this.clock,
      random: new SeededRandom(1),
      log: silentLog,
      cluster: 'mz',
      seal: new Seal(secret),
      httpClient: this.httpClient,
      problems: this.registry,
      leader: { isReachable: () => this.isReachable },
      writes: { afterCommit: (effect) => this.effects.push(effect) },
    });
    this.alerts.recover(this.tree.reader);
  }

  run(seconds: number, present = this.present): void {
    this.present = present;
    for (let second = 0; second < seconds; second++) {
      this.clock.advance(1000);
      this.alerts.tick();
      if (!this.canCommit) continue;
      const changes = this.alerts.takeChanges([]);
      this.writes += changes.length;
      this.tree.write(changes);
      for (const effect of this.effects.splice(0)) effect();
    }
  }

  call(name: keyof Alerts['handlers'], input: object): unknown {
    const replies: unknown[] = [];
    const context = { respond: (reply: unknown) => replies.push(reply) };
    const request = parseRequest(masterEndpoints[name].request, input);
    toDeferred(this.alerts.handlers[name] as never).handle(request, context as never);
    this.run(2);
    return replies[0];
  }

  /** One text for each post, such as `+host/a -host/b`. */
  get changes(): string[] {
    return this.posts.map(({ raised, resolved }) =>
      [...raised.map((one) => `+${one.object}`), ...resolved.map((one) => `-${one.object}`)].join(
        ' ',
      ),
    );
  }
}

function disk(object: string, rest: Partial<Problem> = {}): Problem {
  const message = `the disk of ${object} is full`;
  return {
    code: 'DISK_FILLING',
    severity: 'degraded',
    object,
    message,
    remedy: 'free it',
    ...rest,
  };
}
const disks = (count: number) => Array.from({ length: count }, (_, index) => disk(`n${index}`));

let world: Fixture;
beforeEach(() => {
  world = new Fixture();
  world.elect();
  world.call('alert.set', { receiver: 'webhook', url: URL });
  world.call('alert.set', { receiver: 'heartbeat', url: URL });
  world.run(56);
  world.posts = [];
  world.requests = [];
  world.heartbeats = 0;
  world.writes = 0;
});

describe('the webhook', () => {
  test('gets a lasting problem and its end once, and no short one', () => {
    world.run(15, [disk('a'), disk('short')]);
    world.run(100, [disk('a')]);
    world.run(15, []);
    world.run(100, [disk('a', { message: 'another message' })]);
    world.run(100, []);
    expect(world.posts.map(({ text }) => text)).toEqual([
      'The mesozoo cluster mz is degraded. Open problems: 1.\nDISK_FILLING (degraded): the disk of a is full: free it',
      'The mesozoo cluster mz is healthy. Open problems: 0.\nResolved: DISK_FILLING a',
    ]);
    expect(Object.keys(world.tree.content).join()).not.toContain('problems/');
  });

  test("gets an ordinary user's failing service, which leaves the cluster healthy", () => {
    world.run(60, [disk('service/web', { code: 'SERVICE_DEGRADED', owner: 'ada' })]);
    expect(world.posts).toMatchObject([
      { status: 'healthy', text: expect.stringContaining('SERVICE_DEGRADED (warning)') },
    ]);
  });

  test('gets a higher severity once', () => {
    for (const severity of ['warning', 'degraded', 'warning', 'degraded'] as const)
      world.run(60, [disk('a', { severity })]);
    expect(world.posts.map(({ status }) => status)).toEqual(['healthy', 'degraded']);
  });

  test.each([
    [10, 10],
    [5, 60],
    [30, 30],
    [60, 120],
  ])(
    'gets a few posts about a problem that is there for %i s and away for %i s',
    (thereSeconds, awaySeconds) => {
      for (let round = 0; round < 30; round++) {
        world.run(thereSeconds, [disk('a')]);
        world.run(awaySeconds, []);
      }
      expect(world.changes.at(-1)).toBe('+a');
      world.run(200);
      expect(world.changes.at(-1)).toBe('-a');
      expect(world.posts.length).toBeLessThanOrEqual(6);
    },
  );

  test('gets all of a power cut, in a few posts of bounded size', () => {
    world.run(
      100,
      disks(250).map((one) => ({ ...one, message: '<'.repeat(999) })),
    );
    world.run(100, []);
    expect(world.posts.map(({ raised, resolved }) => raised.length - resolved.length)).toEqual([
      100, 100, 50, -100, -100, -50,
    ]);
    for (const { text } of world.posts) expect(text.length).toBeLessThanOrEqual(2000);
  });

  test("gets a text in which one user's flood hides neither another user nor a host", () => {
    const schedule = { code: 'SCHEDULE_FAILING', severity: 'warning' } as const;
    world.run(30, [
      ...disks(250).map((one) => ({ ...one, ...schedule, owner: 'eve' })),
      disk('dump', { ...schedule, owner: 'ada' }),
      disk('a', { severity: 'warning' }),
    ]);
    expect(world.posts[0]!.text).toContain('dump');
    expect(world.posts[0]!.text).toContain('DISK_FILLING');
  });

  test('gets no mention, link or line that a user has written', () => {
    world.run(30, [disk('a', { message: '<!channel> @all [x](y)\ndump@ada' })]);
    expect(world.posts[0]!.text).toContain('&lt;!channel&gt; @\u200ball [x]\u200b(y) dump@ada');
  });

  test('gets what came and went while it was away, and is a problem meanwhile', () => {
    world.failures.webhook = { error: 'ECONNREFUSED' };
    world.run(60, [disk('a')]);
    world.run(60, []);
    world.elect();
    expect(world.registry.list()).toMatchObject([{ code: 'WEBHOOK_FAILING' }]);
    world.failures = {};
    world.run(100);
    expect(world.changes).toEqual(['+a +cluster -a', '-cluster']);
    expect(world.registry.list()).toEqual([]);
  });

  test('that is away leaves a bounded number of records, with the most severe', () => {
    world.failures.webhook = { error: 'ECONNREFUSED' };
    world.run(
      30,
      disks(300).map((one) => ({ ...one, severity: 'warning' })),
    );
    world.run(30, [disk('severe')]);
    world.run(30, []);
    expect(world.tree.nodes.size).toBeLessThan(110);
    expect(JSON.stringify(world.tree.content)).toContain('severe');
  });

  test('that is wrong is a problem on a healthy cluster too, until it is removed', () => {
    world.failures.webhook = reply(404);
    world.call('alert.set', { receiver: 'webhook', url: `${URL}2` });
    world.run(10);
    expect(world.registry.list()[0]!.message).toContain('HTTP status 404');
    expect(world.call('alert.test', { receiver: 'webhook' })).toHaveProperty(
      'failure',
      'HTTP status 404',
    );
    world.call('alert.set', { receiver: 'webhook', url: null });
    world.elect();
    expect(world.registry.list()).toEqual([]);
  });

  test('gets the open problems again after a change of its URL, even during a post', () => {
    world.responseMs = 9000;
    world.run(25, [disk('a')]);
    for (const suffix of [2, 2, 3]) {
      world.call('alert.set', { receiver: 'webhook', url: URL + suffix });
      world.run(60);
    }
    expect(world.changes).toEqual(['+a', '+a', '+a']);
  });
});

describe('a chat', () => {
  const readText = (body: string) => JSON.parse(body).text;
  const hasOnly = (body: string, ...keys: string[]) =>
    Object.keys(JSON.parse(body)).join() === keys.join();
  /** Each returns the text that the chat would show, if it takes the request. */
  const chats: [string, string, (body: string, request: HttpClientRequest) => unknown][] = [
    ['slack', 'https://hooks.slack.com/services/T0/B0/TOKEN', readText],
    ['slack', 'https://discord.com/api/webhooks/1/TOKEN/slack', readText],
    ['mattermost', `https://chat.example/hooks/${'a1'.repeat(13)}`, readText],
    [
      'discord',
      'https://discord.com/api/webhooks/1/TOKEN?thread_id=2',
      (body, { url }) => /[?&]wait=true$/.test(url) && JSON.parse(body).content,
    ],
    [
      'google-chat',
      'https://chat.googleapis.com/v1/spaces/AAA/messages?key=K&token=T%3D',
      (body) => hasOnly(body, 'text') && readText(body),
    ],
    [
      'teams',
      'https://a.b.environment.api.powerplatform.com:443/powerautomate/automations/direct/workflows/1f/triggers/manual/paths/invoke?sig=S',
      (body) => {
        const [{ contentType, content }] = JSON.parse(body).attachments;
        const lines = content.body.map(({ text }: { text: string }) => text);
        return contentType === 'application/vnd.microsoft.card.adaptive' && lines.join('\n');
      },
    ],
    [
      'ntfy',
      'https://ntfy.sh/topic',
      (body, { contentType }) => contentType?.startsWith('text/plain') && body,
    ],
  ];
  const long = (count: number) =>
    disks(count).map((one) => ({ ...one, message: `${one.object}: <!all> ${'語'.repeat(150)}` }));

  test.each(chats)('gets every problem once as %s, at %s or by the option', (format, url, read) => {
    for (const request of [{ url }, { url: URL, format }]) {
      world.call('alert.set', { receiver: 'webhook', ...request });
      world.elect();
      world.requests = [];
      world.run(300, long(30));
      const texts = world.requests.map((one) => String(read(one.body!, one)));
      expect(
        texts
          .join()
          .match(/\bn\d+(?=:)/g)!
          .sort(),
      ).toEqual(
        disks(30)
          .map(({ object }) => object)
          .sort(),
      );
      expect(texts.join()).not.toContain('<!all>');
      expect(Math.max(...texts.map((text) => Buffer.byteLength(text)))).toBeLessThanOrEqual(2000);
    }
  });

  test.each([4096, 900])('that takes %i bytes gets every problem and its end', (bytesMax) => {
    world.answer = ({ body = '' }) => reply(Buffer.byteLength(body) > bytesMax ? 413 : 200);
    world.run(600, long(8));
    world.run(600, []);
    const text = world.requests.map(({ body }) => body).join();
    for (const { object } of disks(8)) {
      expect(text).toContain(`DISK_FILLING (degraded): ${object}: `);
      expect(text).toContain(`Resolved: DISK_FILLING ${object}`);
    }
    expect(world.registry.list()).toEqual([]);
  });

  test('that takes not even one line gets the number of the problems', () => {
    world.answer = ({ body = '' }) => reply(body.length > 150 ? 400 : 200);
    world.run(200, long(8));
    expect(world.posts[0]).toEqual({ text: expect.stringMatching(/Open problems: [89]\./) });
  });

  test('gets all fields again once its changes are delivered, and always with a written format', () => {
    world.answer = ({ body = '' }) => reply(body.length > 150 ? 400 : 200);
    world.run(200, long(8));
    world.answer = () => reply(200);
    world.run(300, [...long(8), disk('a')]);
    expect(world.posts.at(-1)).toMatchObject({ raised: [{ object: 'a' }] });
    world.call('alert.set', { receiver: 'webhook', url: URL, format: 'json' });
    world.answer = ({ body }) => reply(body?.includes('"raised"') ? 400 : 200);
    world.posts = [];
    world.run(600);
    expect(world.posts).toEqual([]);
  });

  test('that refuses the waiting changes fails a test too', () => {
    world.answer = ({ body }) => reply(body?.includes('DISK_FILLING') ? 403 : 200);
    world.run(60, [disk('a')]);
    expect(world.call('alert.test', { receiver: 'webhook' })).toHaveProperty('failure');
    expect(world.registry.list().map(({ code }) => code)).toContain('WEBHOOK_FAILING');
  });
});

test.each([
  [reply(200, 'OK (not found)'), /no such check/, /check the URL/],
  [reply(200, 'OK (rate limited)'), /rate limited/, /^wait/],
  [reply(200, '{"ok":false,"msg":"TOKEN"}'), /with an error$/, /check the URL/],
  [reply(200, 'Microsoft Teams endpoint returned HTTP error 429 with'), /429$/, /^wait/],
  [reply(302), /302$/, /redirects/],
  [reply(400), /400$/, /--format/],
  [{ error: 'ENOTFOUND' }, /ENOTFOUND/, /can reach it/],
])('a test that gets %j fails, with its own advice', (outcome, failure, remedy) => {
  world.failures = { webhook: outcome, heartbeat: outcome };
  for (const receiver of ['webhook', 'heartbeat'])
    expect(world.call('alert.test', { receiver })).toMatchObject({
      failure: expect.stringMatching(failure),
      remedy: expect.stringMatching(remedy),
    });
});

describe('a new leader', () => {
  test('keeps the time since when, and posts nothing while the hosts report', () => {
    world.run(1, [disk('a')]);
    const sinceMs = world.clock.wallMs();
    expect(world.registry.list()).toMatchObject([{ sinceMs }]);
    world.run(60);
    world.elect();
    world.run(44, [disk('starting')]);
    world.run(100, [disk('a')]);
    expect(world.registry.list()).toMatchObject([{ sinceMs }]);
    expect(world.changes).toEqual(['+a']);
  });

  test('repeats a post whose response its predecessor did not get', () => {
    world.responseMs = 9000;
    world.run(25, [disk('a')]);
    world.elect();
    world.run(100, []);
    expect(world.changes).toEqual(['+a', '+a', '-a']);
  });

  test('with another secret reports the URLs that it cannot decrypt', () => {
    world.elect('system:other');
    world.run(60, [disk('a')]);
    expect(world.registry.list().map(({ code }) => code)).toContain('WEBHOOK_FAILING');
  });
});

describe('a mute', () => {
  test('marks its problem, outlasts a leader, and ends with a post', () => {
    world.run(30, [disk('a')]);
    const untilMs = world.clock.wallMs() + 300_000;
    expect(world.call('alert.mute', { code: 'DISK_FILLING', seconds: 300 })).toMatchObject({
      matches: 1,
    });
    world.elect();
    expect(world.registry.list()).toMatchObject([{ mutedUntilMs: untilMs }]);
    world.run(100, [disk('a'), disk('b'), disk('passing')]);
    world.run(100, [disk('a'), disk('b')]);
    expect(world.changes).toEqual(['+a']);
    world.run(200);
    expect(world.changes).toEqual(['+a', '+a +b']);
  });

  test('that was set by a clock far ahead ends when the clock is corrected', () => {
    world.clock.wallOffsetMs += 1e11;
    world.call('alert.mute', { code: 'DISK_FILLING', seconds: 600 });
    world.clock.wallOffsetMs -= 1e11;
    world.run(60, [disk('a')]);
    expect(world.changes).toEqual(['+a']);
  });

  test('of each of many objects hides no other, and leaves nothing that is not muted', () => {
    const mute = (object: string) =>
      world.call('alert.mute', { code: 'DISK_FILLING', object, seconds: 9999 });
    const listUnmuted = () => world.registry.list().filter((one) => !isMuted(one));
    world.run(1, [...disks(25), disk('a', { severity: 'warning' })]);
    for (const { object } of disks(25)) mute(object);
    expect(listUnmuted()).toMatchObject([{ object: 'a' }]);
    mute('a');
    expect(listUnmuted()).toEqual([]);
  });

  test('covers only its object, and can be ended', () => {
    world.call('alert.mute', { code: 'DISK_FILLING', object: 'a', seconds: 9999 });
    world.run(60, [disk('a'), disk('b')]);
    expect(world.call('alert.unmute', { code: 'DISK_FILLING' })).toEqual({ removed: 1 });
    world.run(10);
    expect(world.changes).toEqual(['+b', '+a']);
  });
});

describe('the heartbeat', () => {
  test('is sent every minute, without a write or a post', () => {
    world.run(600);
    expect(world).toMatchObject({ heartbeats: 10, writes: 0, posts: [] });
  });

  test.each(['isReachable', 'canCommit'] as const)('needs a leader that %s', (ability) => {
    world[ability] = false;
    world.run(300);
    expect(world.heartbeats).toBe(0);
  });

  test('is not sent by leaders that crash before they could post', () => {
    for (let round = 0; round < 5; round++) {
      world.elect();
      world.run(30);
    }
    expect(world.heartbeats).toBe(0);
  });

  test('stops when the webhook has failed for an hour, unless that is muted', () => {
    world.failures.webhook = reply(410);
    world.run(4200, [disk('a')]);
    expect(world.heartbeats).toBe(61);
    world.call('alert.mute', { code: 'WEBHOOK_FAILING', seconds: 600 });
    world.run(10);
    expect(world.heartbeats).toBe(62);
  });

  test('that fails is posted, and so is its recovery', () => {
    world.failures.heartbeat = { error: 'ENOTFOUND' };
    world.run(100);
    world.failures = {};
    world.run(100);
    const problems = [{ code: 'HEARTBEAT_FAILING' }];
    expect(world.posts).toMatchObject([{ raised: problems }, { resolved: problems }]);
  });
});

test('no znode, reply or refusal has a URL', () => {
  expect(JSON.stringify([world.tree.content, world.call('alert.get', {})])).not.toMatch(
    /TOKEN|example/,
  );
  for (const url of ['file:///TOKEN', 'chat.example/TOKEN', 'http://[TOKEN', `${URL}\nx`])
    expect(() => world.call('alert.set', { receiver: 'webhook', url })).toThrow(/or http:\/\/$/);
});

test.each(['webhook', 'heartbeat'] as const)('the %s obeys Retry-After', (receiver) => {
  let count = 0;
  world.answer = ({ body }) => {
    if ((body === undefined) !== (receiver === 'heartbeat')) return reply(200);
    return ++count === 1 ? { ...reply(429), retryAfterMs: 600_000 } : reply(200);
  };
  world.call('alert.set', { receiver, url: `${URL}/other` });
  world.run(590);
  expect(count).toBe(1);
  world.run(40);
  expect(count).toBe(2);
});
