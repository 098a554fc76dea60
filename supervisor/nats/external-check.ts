/** Tests what a NATS server that no supervisor manages allows a login, for `up` and `doctor`. */
import type { NatsConnection } from 'nats';
import { createSubjects, inboxPrefixes } from '#protocol/nats/subjects.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { Events, NatsError, readCertificateExpiryMs } from '#runtime/nats/internals.ts';
import { formatIdentity, type NatsAddress } from '#runtime/nats/login/address.ts';
import { connectWithRetries } from '#runtime/nats/nats.ts';

export const EXTERNAL_NATS_GUIDE = 'docs/operations/nats.md';
const CONNECT_MS = 5_000;
const REPLY_MS = 2_000;
/** A user, agent and inbox that do not exist, so that no process acts on a test message. */
const NOBODY = 'mesozoo-check';

export interface NatsReport {
  readonly version: string;
  readonly maxPayloadBytes: number;
  readonly isEncrypted: boolean;
  /** What servers need and the login may not do, such as `publish to mz.task.*`. */
  readonly deniedToServers: readonly string[];
  /** Set if the login can send requests in the name of any user. */
  readonly warning: string | undefined;
  /** Set if a JetStream stream captures requests, and the login may list streams. */
  readonly streamWarning: string | undefined;
}

/** Rejects with AUTH_FAILED, UNAVAILABLE or BAD_ARGUMENT if it cannot connect. */
export async function inspectNats(address: NatsAddress, cluster: string): Promise<NatsReport> {
  const connection = await connectWithRetries({
    ...address,
    role: 'client',
    name: NOBODY,
    log: createLogger({ level: 'silent', fields: {} }),
    firstConnectTimeoutMs: CONNECT_MS,
  });
  try {
    const isEncrypted = readCertificateExpiryMs(connection) !== undefined;
    const asOther = createSubjects(cluster, NOBODY).endpoint('user.get');
    const denied = await listDenied(connection, cluster, asOther);
    // The limit of an account or a JWT is announced only after the login.
    const { version, max_payload: maxPayloadBytes } = connection.info!;
    // Without an answer, either no master runs yet, or the account imports only its own subjects.
    const actsAsAnyUser =
      !denied.includes(`publish to ${asOther}`) &&
      ((await ask(connection, asOther)) !== undefined ||
        (await ask(connection, createSubjects(cluster).endpoint('task.get'))) === undefined);
    const deniedToServers = denied.map((action) => action.replace(NOBODY, '*'));
    const warning = actsAsAnyUser
      ? `${address.url} does not tell users apart: ${formatIdentity(address)} can act as any user of mesozoo, and run commands on its hosts; see "Whom mesozoo trusts" in ${EXTERNAL_NATS_GUIDE}`
      : undefined;
    const stream = await findRequestStream(connection, cluster);
    const streamWarning =
      stream &&
      `the JetStream stream ${stream} stores requests to mesozoo with their secrets, and may answer them first: limit its subjects to ${cluster}.task.events.>`;
    return { version, maxPayloadBytes, isEncrypted, deniedToServers, warning, streamWarning };
  } finally {
    await connection.close();
  }
}

/** Tries `request` and a sample of the servers' subjects. Returns actions such as `publish to a.b`. */
async function listDenied(connection: NatsConnection, cluster: string, request: string) {
  const denied: string[] = [];
  void (async () => {
    for await (const { type, permissionContext: context } of connection.status())
      if (type === Events.Error && context !== undefined)
        denied.push(
          `${context.operation === 'publish' ? 'publish' : 'subscribe'} to ${context.subject}`,
        );
  })();
  const own = ['task', 'quorum.member', 'master.to', 'agent.to'].map((to) => `${cluster}.${to}`);
  for (const prefix of [...own, inboxPrefixes.coord, inboxPrefixes.master, inboxPrefixes.agent]) {
    connection.publish(`${prefix}.${NOBODY}`);
    connection.subscribe(`${prefix}.${NOBODY}`, { callback: () => undefined });
  }
  connection.publish(`${inboxPrefixes.client}.${NOBODY}`);
  connection.publish(request, '{}');
  await connection.flush();
  // The errors have arrived before the pong, but the loop above reads them asynchronously.
  await new Promise(setImmediate);
  return [...denied];
}

/** Returns the name of a stream with a subject such as `mz.task.submit` or `mz.>`. */
async function findRequestStream(connection: NatsConnection, cluster: string) {
  if (!connection.info?.jetstream) return undefined;
  const reply = await ask(connection, '$JS.API.STREAM.NAMES', { subject: `${cluster}.*.*` });
  return reply?.json<{ streams?: string[] | null }>().streams?.[0];
}

/** Returns the first reply, if there is one. */
async function ask(connection: NatsConnection, subject: string, request = {}) {
  try {
    return await connection.request(subject, JSON.stringify(request), { timeout: REPLY_MS });
  } catch (error) {
    if (!(error instanceof NatsError)) throw error;
    return undefined;
  }
}
