/**
 * A conformance case is a named sequence of requests on one or more connections. Running it against
 * a server produces a transcript, which is identical for servers that behave the same.
 */
import { Masker } from './masker.ts';
import type { ServerProfile } from './support/zookeeper-server.ts';
import { TranscriptClient } from './transcript-client.ts';
import { type Address, WireConnection } from './wire/connection.ts';
import { create, getChildren, type Request, remove } from './wire/requests.ts';

/** Cases create their znodes under this one, which is recreated empty before each case. */
export const caseRoot = '/t';

export interface ConformanceCase {
  readonly name: string;
  readonly run: (clients: CaseClients) => Promise<void>;
}

/**
 * Each client connects on its first request. After the case, they are closed in alphabetical order.
 */
export interface CaseClients {
  readonly a: TranscriptClient;
  readonly b: TranscriptClient;
  readonly c: TranscriptClient;
}

/** Case names must be unique across all groups, because they are the keys of the recordings. */
export interface CaseGroup {
  readonly group: string;
  /** The server profile to run against. Default: `permissive`. */
  readonly server?: ServerProfile;
  readonly cases: readonly ConformanceCase[];
}

export type Transcript = readonly string[];

export async function runCase(testCase: ConformanceCase, address: Address): Promise<Transcript> {
  const lines: string[] = [];
  const masker = new Masker();
  const createClient = (name: string) => new TranscriptClient(name, address, masker, lines);
  const clients = { a: createClient('a'), b: createClient('b'), c: createClient('c') };
  await withSetupConnection(address, async (send) => {
    await deleteRecursively(send, caseRoot);
    const created = await send(create(caseRoot));
    if (!created)
      throw new Error(
        `${caseRoot} still exists: the previous case left an ACL that prevents its deletion`,
      );
  });
  await testCase.run(clients);
  for (const client of [clients.a, clients.b, clients.c]) await client.finish();
  await withSetupConnection(address, (send) => deleteRecursively(send, caseRoot));
  return lines;
}

type SendRequest = <Body>(request: Request<Body>) => Promise<Body | undefined>;

/**
 * Runs setup or cleanup on a connection outside the transcript. An error reply yields undefined.
 */
async function withSetupConnection(
  address: Address,
  work: (send: SendRequest) => Promise<void>,
): Promise<void> {
  const connection = await WireConnection.open(address);
  connection.sendConnectRequest();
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

async function deleteRecursively(send: SendRequest, path: string): Promise<void> {
  const reply = await send(getChildren(path));
  for (const name of reply?.children ?? []) await deleteRecursively(send, `${path}/${name}`);
  await send(remove(path));
}
