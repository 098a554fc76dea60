/**
 * Finds an image in the engine, or pulls it. The engine deduplicates concurrent pulls of a layer.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ImageSpec } from '#actors/ports/containers.ts';
import { anyText, type Checked, list, nullish, optional, record } from '#protocol/core/checks.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { type Engine, EngineError } from './engine.ts';

/** The key under which `docker login` stores Docker Hub credentials. */
const HUB = 'https://index.docker.io/v1/';
const REGISTRY_REPLY_MS = 10_000;

const words = nullish(list(anyText));
const inspectedImage = record({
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

/** Rejects with EngineError. */
export async function ensureImage(
  engine: Engine,
  { image, alwaysPull }: Pick<ImageSpec, 'image' | 'alwaysPull'>,
  signal: AbortSignal,
): Promise<Image> {
  const route = `GET /images/${image}/json`;
  const found = await engine.find(route, { signal, reply: inspectedImage });
  if (found !== undefined && !alwaysPull) return found;
  if (image.startsWith('sha256:') && found === undefined)
    throw new EngineError(
      `the local image ${image} is not on this agent: load it, or build and apply again`,
    );
  await pull(engine, image, signal).catch(({ message }: Error) => {
    throw new EngineError(
      `the image ${image} could not be pulled: check its name and tag; a private one needs "docker login" on the agent (${message})`,
    );
  });
  return engine.request(route, { signal, reply: inspectedImage });
}

/** Whether its registry confirms the image now. A registry refuses an unknown repository like a wrong login. */
export async function isInRegistry(
  engine: Engine,
  image: string,
  signal: AbortSignal,
): Promise<boolean> {
  const options = {
    signal,
    headers: await readAuthHeader(image),
    idleTimeoutMs: REGISTRY_REPLY_MS,
  };
  return engine.request(`GET /distribution/${image}/json`, options).then(
    () => true,
    () => false,
  );
}

async function pull(engine: Engine, image: string, signal: AbortSignal): Promise<void> {
  // Without a tag the engine would pull every tag.
  const name = /:[^/]+$/.test(image) ? image : `${image}:latest`;
  const route = `POST /images/create?fromImage=${encodeURIComponent(name)}`;
  const input = await engine.stream(route, { signal, headers: await readAuthHeader(image) });
  // The engine responds with 200 at once and reports errors in the stream.
  for await (const line of createInterface({ input })) {
    const { errorDetail } = JSON.parse(line || '{}') as { errorDetail?: { message: string } };
    if (errorDetail !== undefined) throw new EngineError(errorDetail.message);
  }
}

/**
 * Returns the auth header for the image's registry, from the `docker login` credentials of the
 * agent's account.
 */
async function readAuthHeader(image: string): Promise<Record<string, string>> {
  const named = /^([^/]*[.:][^/]*|localhost)\//.exec(image)?.[1];
  const serveraddress = named === undefined || named === 'docker.io' ? HUB : named;
  const file = join(
    process.env.DOCKER_CONFIG ?? join(getHomeDirectory(), '.docker'),
    'config.json',
  );
  const config = await readFile(file, 'utf8')
    .then(JSON.parse)
    .catch(({ code }: NodeJS.ErrnoException) => {
      // EACCES: HOME belongs to another account, so it has no credentials for this one.
      if (code === 'ENOENT' || code === 'EACCES') return undefined;
      // Omit the parser's message, which would quote the credentials.
      throw new EngineError(`${file} cannot be read as JSON: fix or remove it`);
    });
  const login: unknown = config?.auths?.[serveraddress]?.auth;
  if (typeof login !== 'string') return {};
  const [username, ...rest] = Buffer.from(login, 'base64').toString().split(':');
  const auth = JSON.stringify({ username, password: rest.join(':'), serveraddress });
  // Node's base64url omits the padding that the engine requires.
  const encoded = Buffer.from(auth).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
  return { 'X-Registry-Auth': encoded };
}
