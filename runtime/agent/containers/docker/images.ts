/** Images: found in the engine, or pulled by it. The engine loads a layer once, however many ask for it. */
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ImageSpec } from '../../../../actors/ports/containers.ts';
import { type Engine, EngineError } from './engine.ts';

/** Under this name `docker login` keeps what is for Docker Hub. */
const HUB = 'https://index.docker.io/v1/';

export interface Image {
  readonly Config: {
    readonly Cmd?: readonly string[] | null;
    readonly Entrypoint?: readonly string[] | null;
    readonly WorkingDir?: string;
    readonly Env?: readonly string[] | null;
  } | null;
}

/** Rejects with EngineError. */
export async function ensureImage(
  engine: Engine,
  { image, alwaysPull }: ImageSpec,
  signal: AbortSignal,
): Promise<Image> {
  const route = `GET /images/${image}/json`;
  const found = await engine.find<Image>(route, { signal });
  if (found !== undefined && !alwaysPull) return found;
  await pull(engine, image, signal).catch(({ message }: Error) => {
    throw new EngineError(
      `the image ${image} could not be pulled: check its name and tag; a private one needs "docker login" on the agent (${message})`,
    );
  });
  return engine.ask<Image>(route, { signal });
}

async function pull(engine: Engine, image: string, signal: AbortSignal): Promise<void> {
  // Without a tag the engine would pull all that there are.
  const name = /:[^/]+$/.test(image) ? image : `${image}:latest`;
  const route = `POST /images/create?fromImage=${encodeURIComponent(name)}`;
  const input = await engine.stream(route, { signal, headers: await loginFor(image) });
  // It has said 200 before it knows.
  for await (const line of createInterface({ input })) {
    const { errorDetail } = JSON.parse(line || '{}') as { errorDetail?: { message: string } };
    if (errorDetail !== undefined) throw new EngineError(errorDetail.message);
  }
}

/** What `docker login` of the agent's account has left for the image's registry. */
async function loginFor(image: string): Promise<Record<string, string>> {
  const named = /^([^/]*[.:][^/]*|localhost)\//.exec(image)?.[1];
  const serveraddress = named === undefined || named === 'docker.io' ? HUB : named;
  const file = join(process.env.DOCKER_CONFIG ?? join(homedir(), '.docker'), 'config.json');
  const config = await readFile(file, 'utf8')
    .then(JSON.parse)
    .catch(({ code }: NodeJS.ErrnoException) => {
      // A home that is another account's has no login for this one.
      if (code === 'ENOENT' || code === 'EACCES') return undefined;
      // Not in the parser's words, which quote the file.
      throw new EngineError(`${file} cannot be read as JSON: mend or remove it`);
    });
  const login: unknown = config?.auths?.[serveraddress]?.auth;
  if (typeof login !== 'string') return {};
  const [username, ...rest] = Buffer.from(login, 'base64').toString().split(':');
  const told = JSON.stringify({ username, password: rest.join(':'), serveraddress });
  // Node's own base64url has no padding, which the engine wants.
  const encoded = Buffer.from(told).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
  return { 'X-Registry-Auth': encoded };
}
