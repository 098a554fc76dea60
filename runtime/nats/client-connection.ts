/** The command line's connection to a cluster: a client that speaks as its user, made when a command first needs it. */

import { ErrorCode, NatsError } from 'nats/lib/nats-base-client/internal_mod.js';
import { type RequestClient, createRequestClient } from '../../actors/client/request-client.ts';
import type { Logger, Ports, Timer } from '../../actors/ports/actor.ts';
import type { Login } from '../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { type Subjects, subjectsOf } from '../../protocol/nats/subjects.ts';
import { systemClock } from '../basics/clock.ts';
import { entropy } from '../basics/entropy.ts';
import { version } from '../process/version.ts';
import type { Credentials, TlsFiles } from './servers.ts';
import { connectUser, wantedOwnerOf } from './user-connection.ts';

export interface ClusterAddress {
  /** Of NATS servers, without credentials; several with commas between them. */
  readonly url: string;
  /** First token of every subject. */
  readonly cluster: string;
  readonly credentials?: Credentials;
  /** Given, even empty, the servers must speak TLS. */
  readonly tls?: TlsFiles;
}

export interface Connection {
  readonly ports: Ports;
  readonly cluster: string;
  /** As whom it asks; `subjects` are his. */
  readonly owner: string;
  readonly subjects: Subjects;
  /** With which it has logged in, given or proven: it holds for HTTP too. */
  readonly login?: Login | undefined;
  /** Resolves with the reason when the server does not take the login any more; `ask` rejects with it from then on. */
  readonly thrownOut?: Promise<MesozooError>;
  /** Waits for a leader where there is none for a moment. Rejects with MesozooError. */
  ask<Reply>(subject: string, request: object, options?: AskOptions): Promise<Reply>;
  close(): Promise<void>;
}

export interface AskOptions {
  /** Of one try. */
  readonly deadlineMs?: number;
  /** How long to go on trying while nobody leads. */
  readonly patienceMs?: number;
  /** TOO_MANY_REQUESTS is told at once, to who can send less; otherwise it is waited out. */
  readonly tellsBusy?: boolean;
  /** The request may be carried out twice without harm: it is sent again after a loss too. */
  readonly repeatable?: boolean;
  /** The answer is meant to take its time: nobody is told that there is none yet. */
  readonly isSlow?: boolean;
}

/** Thrown when there is no connection: the exit code differs. */
export class NoConnection extends Error {
  override readonly name = 'NoConnection';
}

const IN_A_TASK = `name it with --nats URL; on a machine that runs only an agent a task has the login that it was submitted with: run 'eval "$(mesozoo whoami --env)"' before you submit it`;
const CONNECT_MS = 2_000;
const RETRY_MS = 200;
const PATIENCE_MS = 10_000;
const DEADLINE_MS = 5_000;
/** After so long without an answer it is said that there is none. */
const SILENCE_MS = 2_000;

/** Throws NoConnection when no server answers, MesozooError AUTH_FAILED when it refuses. */
export async function connectCluster(
  address: ClusterAddress,
  tell?: (text: string) => void,
  options: { readonly timeoutMs?: number } = {},
): Promise<Connection> {
  const { url, cluster, credentials, tls } = address;
  const { promise: thrownOut, resolve: throwOut } = Promise.withResolvers<MesozooError>();
  const connected = await connectUser({
    url,
    credentials,
    wantedOwner: wantedOwnerOf(process.env),
    // A reload refuses whoever is just reconnecting, as all do when the first machine joins.
    thrownOut: (error, times) => times > 1 && throwOut(error),
    name: 'mesozoo-cli',
    log: quiet,
    firstConnectTimeoutMs: options.timeoutMs ?? CONNECT_MS,
    version,
    ...(tls !== undefined && { tls }),
  }).catch((cause: unknown) => {
    if (cause instanceof MesozooError && cause.code === 'UNAVAILABLE')
      throw new NoConnection(
        `No cluster answers at ${url}${reasonOf(cause)}: ${process.env.MESOZOO_TASK_ID ? IN_A_TASK : 'start one with "npm start", or name another with --nats URL'}.`,
        { cause },
      );
    throw cause;
  });
  const ports: Ports = {
    clock: systemClock,
    random: { next: Math.random, bytes: entropy },
    transport: connected.transport,
    log: quiet,
  };
  const connection = connectionOver(ports, cluster, () => connected.close(), tell);
  const refusals = new Set<(error: MesozooError) => void>();
  let refusal: MesozooError | undefined;
  void thrownOut.then((error) => {
    refusal = error;
    for (const refuse of refusals) refuse(error);
  });
  return {
    ...connection,
    login: connected.login,
    thrownOut,
    // Not a race with `thrownOut`, which would keep every answer for as long as the connection lives.
    ask: (subject, request, how) =>
      new Promise((resolve, reject) => {
        if (refusal !== undefined) return reject(refusal);
        refusals.add(reject);
        const asked = connection.ask<never>(subject, request, how);
        void asked.then(resolve, reject).finally(() => refusals.delete(reject));
      }),
  };
}

/** A connection over ports that are there already. */
export function connectionOver(
  ports: Ports,
  cluster: string,
  close: () => Promise<void>,
  tell: (text: string) => void = nothing,
): Connection {
  const asking = createRequestClient(ports);
  const { owner = LOCAL_USER } = ports.transport;
  let told = false;
  /** Of questions that wait: none keeps this process when the connection is closed. */
  const silences = new Set<Timer>();
  const tellSilence = (subject: string) => {
    if (!told) tell(`no answer yet on ${subject}; still trying`);
    told = true;
  };
  return {
    ports,
    cluster,
    owner,
    subjects: subjectsOf(cluster, owner),
    ask: async (subject, request, options = {}) => {
      const silence = ports.clock.after(SILENCE_MS, () => options.isSlow || tellSilence(subject));
      silences.add(silence);
      try {
        return (await askPatiently(asking, ports, subject, request, options)) as never;
      } finally {
        silence.cancel();
        silences.delete(silence);
      }
    },
    close: async () => {
      asking.close();
      for (const silence of silences) silence.cancel();
      await close();
    },
  };
}

async function askPatiently(
  asking: RequestClient,
  ports: Ports,
  subject: string,
  request: object,
  options: AskOptions,
): Promise<Record<string, unknown>> {
  const { deadlineMs = DEADLINE_MS, patienceMs = PATIENCE_MS } = options;
  const untilMs = ports.clock.monotonicMs() + patienceMs;
  for (;;) {
    try {
      return await asking.ask(subject, request, { deadlineMs });
    } catch (error) {
      if (!(error instanceof MesozooError) || !mayRetry(error, options)) throw error;
      if (ports.clock.monotonicMs() + RETRY_MS > untilMs) throw error;
    }
    await new Promise<void>((resolve) => ports.clock.after(RETRY_MS, resolve));
  }
}

function mayRetry({ code }: MesozooError, { repeatable, tellsBusy }: AskOptions): boolean {
  if (code === 'TOO_MANY_REQUESTS') return tellsBusy !== true;
  if (code === 'UNAVAILABLE' || code === 'NOT_LEADER') return true;
  return repeatable === true && (code === 'TIMEOUT' || code === 'CONNECTION_LOST');
}

/** What nobody would guess: a certificate that is not trusted, a server without TLS. */
function reasonOf({ cause }: MesozooError): string {
  if (!(cause instanceof NatsError)) return cause instanceof Error ? ` (${cause.message})` : '';
  const obvious = [ErrorCode.ConnectionRefused, ErrorCode.Timeout, ErrorCode.ConnectionTimeout];
  if (obvious.includes(cause.code as ErrorCode)) return '';
  if (cause.code === ErrorCode.ServerOptionNotAvailable)
    return ' over TLS, which it does not speak';
  return ` (${cause.chainedError?.message ?? cause.message})`;
}

const nothing = () => undefined;
/** What a client has to say, its command says. */
const quiet: Logger = {
  debug: nothing,
  info: nothing,
  warn: nothing,
  error: nothing,
  child: () => quiet,
};
