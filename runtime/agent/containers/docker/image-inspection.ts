/** Implements `Processes.fetchImage` with the Docker engine. */

import {
  anyNumber,
  anyText,
  type Checked,
  check,
  isMap,
  list,
  nullish,
  record,
} from '#protocol/core/checks.ts';
import {
  getRepository,
  IMAGE_ERROR_LENGTH_MAX,
  type ImageDeclarations,
  type ImageRequest,
  type ImageResult,
  normalizeImageName,
  resolvedImage,
} from '#protocol/services/spec/images.ts';
import { ensureImage, type ImageDeps, isInRegistry } from './images.ts';
import type { KeptImages } from './kept-images.ts';

const words = nullish(list(anyText));
const keys = nullish(check<object>(isMap));
const text = nullish(anyText);
const number = nullish(anyNumber);
const imageConfig = record({
  User: text,
  Entrypoint: words,
  WorkingDir: text,
  Volumes: keys,
  ExposedPorts: keys,
  StopSignal: text,
  StopTimeout: number,
  Shell: words,
  /** Its durations are nanoseconds. */
  Healthcheck: nullish(
    record({
      Test: words,
      Interval: number,
      Timeout: number,
      StartPeriod: number,
      StartInterval: number,
      Retries: number,
    }),
  ),
});
const reply = record({
  Id: anyText,
  Created: text,
  RepoTags: words,
  RepoDigests: words,
  Config: nullish(imageConfig),
});

/** Never rejects. */
export async function fetchImage(
  { engine, pulled }: ImageDeps,
  kept: KeptImages,
  { name, pull }: ImageRequest,
  closed: AbortSignal,
): Promise<ImageResult> {
  // Node warns of more than ten listeners on one signal.
  const signal = AbortSignal.any([closed]);
  try {
    if (pull !== 'never')
      await ensureImage({ engine, pulled }, { image: name, alwaysPull: pull === 'always' }, signal);
    const found = await engine.find(`GET /images/${name}/json`, { signal, reply });
    // This host lacks the image, and the master has asked us not to pull it.
    if (found === undefined) return {};
    const digest = findDigest(name, found.RepoDigests ?? []);
    // A digest normally shows that the image came from a registry, where other agents can pull it.
    // But the containerd image store reports an image's id as its digest, also for a local build.
    // So unless we have just pulled the image, or its name has the digest, we ask the registry.
    const isContainerdStore = found.RepoDigests?.some((one) => one.endsWith(`@${found.Id}`));
    const isUnproven = isContainerdStore && pull === 'never' && !name.includes('@');
    const isLocal = !digest || (isUnproven && !(await isInRegistry(engine, digest, signal)));
    // The master asks by id only for the local image of a version.
    if (isContainerdStore && name === found.Id) await kept.keep(found.Id, found.RepoTags ?? []);
    const image = {
      id: found.Id,
      digest: isLocal ? undefined : digest,
      createdAtMs: Date.parse(found.Created ?? '') || 0,
      declarations: toDeclarations(found.Config ?? {}),
    };
    if (resolvedImage(image)) return { image };
    return { error: `the configuration of the image ${name} is invalid or too large: rebuild it` };
  } catch (error) {
    return { error: (error as Error).message.slice(0, IMAGE_ERROR_LENGTH_MAX) };
  }
}

/** A digest of another repository does not count: other agents may have no access to that one. */
function findDigest(name: string, repoDigests: readonly string[]): string | undefined {
  const shorten = (one: string) => getRepository(normalizeImageName(one));
  const own = name.includes('@') ? name : repoDigests.find((one) => shorten(one) === shorten(name));
  return own && `${getRepository(name)}@${own.split('@')[1]}`;
}

function toDeclarations(config: Checked<typeof imageConfig>): ImageDeclarations {
  const { Test, Interval, Timeout, StartPeriod, StartInterval, Retries } = config.Healthcheck ?? {};
  const omitEmpty = (items?: readonly string[] | null) => (items?.length ? items : undefined);
  const toMs = (nanoseconds?: number | null) => Math.ceil((nanoseconds ?? 0) / 1e6) || undefined;
  const test = omitEmpty(Test);
  return {
    user: config.User || undefined,
    hasEntrypoint: config.Entrypoint?.length ? true : undefined,
    workingDirectory: config.WorkingDir || undefined,
    volumes: omitEmpty(Object.keys(config.Volumes ?? {}).sort()),
    exposedPorts: omitEmpty(Object.keys(config.ExposedPorts ?? {}).sort()),
    stopSignal: config.StopSignal || undefined,
    stopTimeoutSeconds: config.StopTimeout ?? undefined,
    shell: omitEmpty(config.Shell),
    healthCheck: test && {
      test,
      intervalMs: toMs(Interval),
      timeoutMs: toMs(Timeout),
      startPeriodMs: toMs(StartPeriod),
      startIntervalMs: toMs(StartInterval),
      retries: Retries || undefined,
    },
  };
}
