/**
 * A conformance case is a named sequence of requests on one or more connections. Running it against
 * a server produces a transcript, which is identical for servers that behave the same.
 */
import { Masks } from './masks.ts';
import { Speaker } from './speaker.ts';
import type { ServerKind } from './support/zookeeper-server.ts';
import { type Address, WireConnection } from './wire/connection.ts';
import { create, getChildren, type Request, remove } from './wire/requests.ts';

/** Cases create their znodes under this one, which is recreated empty before each case. */
export const rowRoot = '/t';

export interface Row {
  readonly name: string;
  readonly play: (speakers: Speakers) => Promise<void>;
}

/**
 * Each client connects on its first request. After the case, they are closed in alphabetical order.
 */
export interface Speakers {
  readonly a: Speaker;
  readonly b: Speaker;
  readonly c: Speaker;
}

/** Case names must be unique across all groups, because they are the keys of the recordings. */
export interface RowGroup {
  readonly group: string;
  /** The server profile to run against. Default: `permissive`. */
  readonly server?: ServerKind;
  readonly rows: readonly Row[];
}

export type Transcript = readonly string[];

export async function play(row: Row, address: Address): Promise<Transcript> {
  const lines: string[] = [];
  const masks = new Masks();
  const speakerOf = (name: string) => new Speaker(name, address, masks, lines);
  const speakers = { a: speakerOf('a'), b: speakerOf('b'), c: speakerOf('c') };
  await withBroom(address, async (ask) => {
    await sweep(ask, rowRoot);
    const made = await ask(create(rowRoot));
    if (!made)
      throw new Error(
        `${rowRoot} still exists: the previous case left an ACL that prevents its deletion`,
      );
  });
  await row.play(speakers);
  for (const speaker of [speakers.a, speakers.b, speakers.c]) await speaker.finish();
  await withBroom(address, (ask) => sweep(ask, rowRoot));
  return lines;
}

type Ask = <Body>(request: Request<Body>) => Promise<Body | undefined>;

/**
 * Runs setup or cleanup on a connection outside the transcript. An error reply yields undefined.
 */
async function withBroom(address: Address, work: (ask: Ask) => Promise<void>): Promise<void> {
  const connection = await WireConnection.open(address);
  connection.sayHello();
  await connection.next(20_000);
  await work(async (request) => {
    connection.send(request);
    for (;;) {
      const incoming = await connection.next(20_000);
      if (incoming.kind === 'closed') throw new Error(`connection closed during ${request.name}`);
      if (incoming.kind === 'reply') return incoming.body as never;
    }
  });
  connection.drop();
}

async function sweep(ask: Ask, path: string): Promise<void> {
  const found = await ask(getChildren(path));
  for (const name of found?.children ?? []) await sweep(ask, `${path}/${name}`);
  await ask(remove(path));
}
