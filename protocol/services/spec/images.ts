/**
 * An image as an agent has found it. A version of a service stores this
 * (docs/design/services.md#one-image-for-a-version).
 */
import {
  anyNumber,
  anyText,
  type Checked,
  flag,
  integer,
  list,
  matching,
  oneOf,
  optional,
  type RecordOf,
  record,
  refine,
  text,
} from '../../core/checks.ts';

export const IMAGE_ERROR_LENGTH_MAX = 1000;
/** As JSON. */
const DECLARATIONS_LENGTH_MAX = 16_384;

/** What the master needs of an image's configuration. A field that the image leaves empty is absent. */
const imageDeclarations = record({
  user: optional(anyText),
  hasEntrypoint: optional(flag),
  workingDirectory: optional(anyText),
  /** Sorted, and as the image spells them. */
  volumes: optional(list(anyText)),
  /** Sorted, in the form `5432/tcp`. */
  exposedPorts: optional(list(anyText)),
  stopSignal: optional(anyText),
  stopTimeoutSeconds: optional(integer(-1)),
  /** The words that precede the command of a `CMD-SHELL` check. */
  shell: optional(list(anyText)),
  healthCheck: optional(
    record({
      /** Begins with `NONE`, `CMD` or `CMD-SHELL`. */
      test: list(anyText),
      intervalMs: optional(integer()),
      timeoutMs: optional(integer()),
      startPeriodMs: optional(integer()),
      startIntervalMs: optional(integer()),
      retries: optional(integer()),
    }),
  ),
});
export type ImageDeclarations = Checked<typeof imageDeclarations>;

export const resolvedImage = record({
  /** The engine's id of the image. */
  id: matching(/^sha256:[0-9a-f]{64}$/),
  /** `repository@sha256:…`, by which any agent can pull it. Absent for a local image. */
  digest: optional(matching(/^\w[\w.:/-]{0,400}@sha256:[0-9a-f]{64}$/)),
  /** When it was built. */
  createdAtMs: optional(anyNumber),
  declarations: refine(
    imageDeclarations,
    (all) => JSON.stringify(all).length <= DECLARATIONS_LENGTH_MAX,
  ),
});
export type ResolvedImage = Checked<typeof resolvedImage>;

export const imageRequestFields = {
  /** A tag, a digest or an id. It becomes part of a route of the engine. */
  name: matching(/^(?!.*\/\.)\w[\w.:/@-]{0,511}$/),
  pull: oneOf(['never', 'missing', 'always']),
};
export type ImageRequest = RecordOf<typeof imageRequestFields>;

/** Has neither field if the agent does not have the image, and was not to pull it. */
export const imageResult = record({
  image: optional(resolvedImage),
  error: optional(text(IMAGE_ERROR_LENGTH_MAX)),
});
export type ImageResult = Checked<typeof imageResult>;

/** Returns an image's name without its tag and digest. */
export function getRepository(name: string): string {
  return name.replace(/@.*/, '').replace(/:[^/]*$/, '');
}

/** Gives all spellings of a name one form: `docker.io/library/debian` becomes `debian:latest`. */
export function normalizeImageName(name: string): string {
  const short = name.replace(/^((index\.)?docker\.io\/)?(library\/)?/, '');
  const digest = short.split('@')[1];
  if (digest !== undefined) return `${getRepository(short)}@${digest}`;
  return getRepository(short) === short ? `${short}:latest` : short;
}

/** Returns the name that denotes this image and no other. */
export function getImageReference({ id, digest }: ResolvedImage): string {
  return digest ?? id;
}
