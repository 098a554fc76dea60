import { beforeEach, expect, test } from 'vitest';
import type { WebhookPost } from '#protocol/cluster/alert-api.ts';
import type { HttpClient } from '../../ports/http-client.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';

let cluster: SmallCluster;
let master: RunningMaster;
let posts: (WebhookPost & { url: string })[];
let status: number;

const httpClient: HttpClient = {
  send: ({ url, body }, done) => {
    if (status === 200) posts.push({ ...JSON.parse(body!), url });
    cluster.world.clock.after(50, () => done({ status, bodyStart: '' }));
  },
};

function setWebhook(url: string | null) {
  cluster.ask('alert.set', { receiver: 'webhook', url });
  cluster.run(60_000);
  posts = [];
}

function loseQuorum(durationMs: number) {
  for (const id of [1, 2, 3]) cluster.coord.kill(id);
  cluster.run(durationMs);
}

function regainQuorum() {
  for (const id of [1, 2, 3]) cluster.coord.start(id);
  cluster.run(120_000);
}

/** One text for each post that names the quorum: `+` if it is raised, and `-` if it is resolved. */
function listChanges(): string[] {
  const has = (problems: WebhookPost['raised']) =>
    problems.some(({ code }) => code === 'NO_QUORUM');
  return posts
    .map(({ raised, resolved }) => `${has(raised) ? '+' : ''}${has(resolved) ? '-' : ''}`)
    .filter(Boolean);
}

beforeEach(() => {
  cluster = new SmallCluster();
  posts = [];
  status = 200;
  master = cluster.master('m1', { httpClient });
  cluster.lead(master);
  setWebhook('http://chat.example/first');
});

test('a lost quorum is posted once while it lasts, and then its end', () => {
  loseQuorum(300_000);
  expect(listChanges()).toEqual(['+']);
  expect(posts[0]!.status).toBe('unavailable');
  regainQuorum();
  expect(listChanges()).toEqual(['+', '-']);
  expect(cluster.crashes).toEqual([]);
});

test('an election is not posted', () => {
  loseQuorum(10_000);
  regainQuorum();
  expect(listChanges()).toEqual([]);
});

test('an outage that the receiver has missed is posted afterwards', () => {
  status = 503;
  loseQuorum(120_000);
  for (const id of [1, 2, 3]) cluster.coord.start(id);
  cluster.run(30_000);
  status = 200;
  cluster.run(120_000);
  expect(listChanges()).toEqual(['+-']);
});

test('a master that starts without a quorum posts the outage at its end', () => {
  master.kill();
  cluster.expireSessions(master);
  loseQuorum(0);
  cluster.master('m2', { httpClient });
  cluster.run(120_000);
  regainQuorum();
  expect(listChanges()).toEqual(['+-']);
});

test('a master follows the URL in its later sessions', () => {
  cluster.expireSessions(master);
  cluster.run(30_000);
  setWebhook('http://chat.example/second');
  loseQuorum(60_000);
  expect(posts.map(({ url }) => url)).toEqual(['http://chat.example/second']);
});

test('nothing is posted to a URL that was removed', () => {
  setWebhook(null);
  loseQuorum(60_000);
  expect(posts).toEqual([]);
});

test('a mute applies', () => {
  expect(cluster.ask('alert.mute', { code: 'NO_QUORUM', seconds: 3600 }).error).toBeUndefined();
  cluster.run(1_000);
  loseQuorum(60_000);
  regainQuorum();
  expect(listChanges()).toEqual([]);
});
