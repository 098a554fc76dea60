/**
 * Public schemas for files that are fetched into the sandbox before a task starts: Mesos'
 * `CommandInfo.URI` and a request's `uris`.
 */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { isBelow } from './task-files.ts';

export interface UriSource {
  readonly kind: 'http' | 'file' | 'znode';
  /** The URL, or the path of the file or znode. */
  readonly location: string;
  /** The last path segment; may be empty. */
  readonly name: string;
}

/** Returns undefined for an unsupported URI. */
export function parseUri(uri: string): UriSource | undefined {
  const basename = (path: string) => path.slice(path.lastIndexOf('/') + 1);
  const at = (kind: UriSource['kind'], path: string) => ({
    kind,
    location: path,
    name: basename(path),
  });
  if (/\p{Cc}/u.test(uri)) return undefined;
  if (uri.startsWith('/')) return at('file', uri);
  if (uri.startsWith('znode:/')) return at('znode', uri.replace(/^znode:\/+/, '/'));
  const file = /^file:(?:\/\/(?:localhost)?)?(\/[^/].*)/i.exec(uri)?.[1];
  if (file !== undefined) return at('file', decodePath(file));
  if (!/^https?:\/\//i.test(uri) || !URL.canParse(uri)) return undefined;
  return { kind: 'http', location: uri, name: basename(decodePath(new URL(uri).pathname)) };
}

/** Returns the file's path in the sandbox. */
export function getUriFileName({ value, output_file }: Pick<Uri, 'value' | 'output_file'>): string {
  return output_file?.replace(/^\.\//, '') ?? parseUri(value)?.name ?? '';
}

function decodePath(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    // The path contains a literal "%".
    return path;
  }
}

function hasValidTarget(value: string, output_file?: string): boolean {
  const name = getUriFileName({ value, output_file });
  return isBelow(name) && !/^std(out|err)(\/|$)/.test(name);
}

const describeTarget = (field: string) =>
  `give it a name (${field}) below the sandbox, other than stdout and stderr`;
const path = z.string().max(limits.pathBytes);
const value = path.refine(
  (uri) => parseUri(uri) !== undefined,
  'a URI that begins with http://, https://, file:/// or znode:/, or an absolute path',
);
const fields = {
  value,
  executable: z.boolean().optional().describe('Makes the file executable; it is never extracted'),
  extract: z.boolean().optional().describe('If false, an archive is not extracted'),
  cache: z
    .boolean()
    .optional()
    .describe('Each agent downloads the file once for all tasks of an account'),
  /** Mesozoo extension. */
  checksum: z
    .string()
    .regex(
      /^((sha256:)?[0-9a-fA-F]{64}|sha512:[0-9a-fA-F]{128})$/,
      '"sha256:" and 64 hexadecimal digits, or "sha512:" and 128',
    )
    .optional(),
};

export const commandUris = z
  .array(
    z
      .object({ ...fields, output_file: path.optional() })
      .refine(
        (uri): boolean => hasValidTarget(uri.value, uri.output_file),
        describeTarget('output_file'),
      ),
  )
  .max(limits.urisPerTask);
export type Uri = z.output<typeof commandUris>[number];

export const urisRequest = z
  .array(
    z
      .union([value, z.strictObject({ ...fields, outputFile: path.optional() })], {
        error: 'expected a URI, or {value, outputFile, checksum, executable, extract, cache}',
      })
      .refine(
        (uri) =>
          typeof uri === 'string' ? hasValidTarget(uri) : hasValidTarget(uri.value, uri.outputFile),
        describeTarget('outputFile'),
      ),
  )
  .max(limits.urisPerTask)
  .describe(
    'Files to fetch into the sandbox before the task starts, over http(s) or from a file or znode; archives are extracted. Each is a URI, or `{value, outputFile, checksum, executable, extract, cache}`',
  );
export type RequestedUri = z.output<typeof urisRequest>[number];

export function toLongForm(uri: RequestedUri): Exclude<RequestedUri, string> {
  return typeof uri === 'string' ? { value: uri } : uri;
}

/** Replaces each password by `***`. Returns the same list if it has none. */
export function maskUris<List extends readonly (string | { readonly value: string })[]>(
  uris: List,
): List {
  const masked = uris.map((uri) => {
    if (typeof uri === 'string') return maskPassword(uri);
    const value = maskPassword(uri.value);
    return value === uri.value ? uri : { ...uri, value };
  });
  return masked.every((uri, at) => uri === uris[at]) ? uris : (masked as unknown as List);
}

/** Returns a request or a command as it may be shown. */
export function maskUrisOf<Holder extends { readonly uris?: Parameters<typeof maskUris>[0] }>(
  holder: Holder,
): Holder {
  return holder.uris === undefined ? holder : { ...holder, uris: maskUris(holder.uris) };
}

/** A name without a password is masked too, because it is usually a token. */
function maskPassword(uri: string): string {
  if (!URL.canParse(uri)) return uri;
  const url = new URL(uri);
  if (url.password !== '') url.password = '***';
  else if (url.username !== '') url.username = '***';
  else return uri;
  return url.href;
}

export function toCommandUri(uri: RequestedUri): Uri {
  const { outputFile, ...same } = toLongForm(uri);
  return { ...same, ...(outputFile !== undefined && { output_file: outputFile }) };
}
