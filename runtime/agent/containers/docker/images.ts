/**
 * Finds an image in the engine, or pulls it. The engine deduplicates concurrent pulls of a layer.
 */

import { createInterface } from 'node:readline';
import { aborted } from 'node:util';
import type { ImageSpec } from '#actors/ports/containers.ts';
import { anyText, type Checked, list, nullish, optional, record } from '#protocol/core/checks.ts';
import { findLogin } from './credentials.ts';
import { type Engine, EngineError, type RequestOptions } from './engine.ts';
import type { PulledImages } from './pulled-images.ts';

const REGISTRY_REPLY_MS = 10_000;

const words = nullish(list(anyText));
const inspectedImage = record({
  Id: anyText,
  Config: nullish(
    record({
      Cmd: words,
      Entrypoint: words,
      WorkingDir: optional(anyText),
      Env: words,
      StopSignal: optional(anyText),
    }),
  ),
});
export type Image = Checked<typeof inspectedImage>;

export interface ImageDeps {
  readonly engine: Engine;
  readonly pulled: Pick<PulledImages, 'markUsed' | 'recordPull'>;
}

/** Rejects with EngineError. */
export async function ensureImage(
  { engine, pulled }: ImageDeps,
  { image, alwaysPull }: Pick<ImageSpec, 'image' | 'alwaysPull'>,
  signal: AbortSignal,
): Promise<Image> {
  const route = `GET /images/${image}/json`;
  const found = await engine.find(route, { signal, reply: inspectedImage });
  if (found !== undefined) pulled.markUsed(found.Id);
  if (found !== undefined && !alwaysPull) return found;
  if (image.startsWith('sha256:') && found === undefined)
    throw new EngineError(
      `the local image ${image} is not on this agent: load it, or build and apply again`,
    );
  const login = findLogin(image);
  // A killed task does not wait for a helper that hangs.
  const killed = aborted(signal, login).then(() => Promise.reject(signal.reason));
  const { headers, advice } = await Promise.race([login, killed]);
  return pulled.recordPull(image, signal, async () => {
    await pull(engine, image, { signal, headers }).catch(({ message }: Error) => {
      throw new EngineError(explainFailedPull(image, message, advice));
    });
    return engine.request(route, { signal, reply: inspectedImage });
  });
}

/** Whether its registry confirms the image now. A registry refuses an unknown repository like a wrong login. */
export async function isInRegistry(
  engine: Engine,
  image: string,
  signal: AbortSignal,
): Promise<boolean> {
  const { headers } = await findLogin(image);
  const options = { signal, headers, idleTimeoutMs: REGISTRY_REPLY_MS };
  return engine.request(`GET /distribution/${image}/json`, options).then(
    () => true,
    () => false,
  );
}

async function pull(engine: Engine, image: string, options: RequestOptions): Promise<void> {
  // Without a tag the engine would pull every tag.
  const name = /:[^/]+$/.test(image) ? image : `${image}:latest`;
  const route = `POST /images/create?fromImage=${encodeURIComponent(name)}`;
  const input = await engine.stream(route, options);
  // The engine responds with 200 at once and reports errors in the stream.
  for await (const line of createInterface({ input })) {
    const { errorDetail } = JSON.parse(line || '{}') as { errorDetail?: { message: string } };
    if (errorDetail !== undefined) throw new EngineError(errorDetail.message);
  }
}

/**
 * The remedies for a failed pull. The engine has no code for the cause, and passes on the words of the
 * registry or of Go's libraries. The first match counts.
 */
const remedies: readonly (readonly [RegExp, string])[] = [
  [/no space left on device|disk quota exceeded/i, "free some space on the engine's disk"],
  [
    /toomanyrequests|too many requests|rate limit/i,
    'the registry limits pulls: wait, use a mirror, or raise the limit with "docker login" on the agent',
  ],
  [
    /no match(ing manifest)? for |cannot be used on this platform/i,
    "the image is not built for the agent's platform",
  ],
  [
    /x509: |HTTP response to HTTPS client/,
    'the engine does not trust the registry: add its CA to /etc/docker/certs.d, or list it in insecure-registries',
  ],
  [
    /dial tcp|proxyconnect|no such host|i\/o timeout|handshake timeout|Client\.Timeout|deadline exceeded|connection re(set|fused)|[ :]EOF\b/,
    "the engine does not reach the registry: check the registry's name, and the engine's network and proxy",
  ],
  [
    /\b5\d\d (Internal Server|Bad Gateway|Service Unavailable|Gateway Time)/i,
    'the registry is failing: try again later',
  ],
];
/** A registry refuses an unknown repository like a wrong login. */
const REFUSED = /denied|unauthorized|forbidden|authoriz|authenticat|credentials|\b40[13]\b/i;
const UNKNOWN = /not found|(manifest|name) unknown|invalid reference/i;
const CHECK_NAME = 'check its name and tag';

/** `loginAdvice` is the remedy for a refusal. An unknown cause gets no remedy. */
export function explainFailedPull(image: string, cause: string, loginAdvice: string): string {
  // The image's name may have any of the words.
  const name = RegExp.escape(image.replace(/[:@][^/]*$/, ''));
  const words = cause.replace(new RegExp(`\\b${name}\\b`, 'g'), '');
  const remedy = [
    ...remedies,
    [REFUSED, `${CHECK_NAME}; ${loginAdvice}`] as const,
    [UNKNOWN, CHECK_NAME] as const,
  ].find(([pattern]) => pattern.test(words))?.[1];
  return `the image ${image} could not be pulled: ${remedy ? `${remedy} (${cause})` : cause}`;
}
