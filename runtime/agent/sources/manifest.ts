/**
 * A *manifest* lists the entries of a tree, and where their bytes are in the *packs* of the cache.
 * trees.pl reads it, and writes that of an install's result. Its fields end in NUL:
 *
 * - the disk space that a copy takes, in bytes, and the names of the packs, separated by spaces;
 * - the sandbox in which an install has made the tree, or nothing;
 * - three for each entry, of which a directory precedes its contents: `KIND MODE MTIME [DIGEST]`,
 *   the path, and the detail.
 */

export interface ManifestEntry {
  /** A `template` is a file that names the install's sandbox. A `text` has its content in `detail`. */
  readonly kind: 'directory' | 'link' | 'file' | 'template' | 'text';
  readonly mode: number;
  readonly mtimeSeconds: number;
  readonly path: string;
  /** The target of a link. For a file, `PACK OFFSET LENGTH` of each part, with the pack's position. */
  readonly detail: string;
  /** Identifies the content of a source's file. */
  readonly digest?: string | undefined;
}

export interface ManifestHeader {
  readonly copyBytes: number;
  readonly packs: readonly string[];
}

export interface Manifest extends ManifestHeader {
  readonly entries: Iterable<ManifestEntry>;
}

/** Returns the first field. */
export function formatHeader({ copyBytes, packs }: ManifestHeader): string {
  return [copyBytes, ...packs].join(' ');
}

/** Returns the fields before the entries, for a tree that no install has made. */
export function encodeHeader(header: ManifestHeader): string {
  return `${formatHeader(header)}\0\0`;
}

export function encodeManifestEntry(entry: ManifestEntry): string {
  const { kind, mode, mtimeSeconds, digest = '', path, detail } = entry;
  return `${kind} ${mode.toString(8)} ${mtimeSeconds} ${digest}\0${path}\0${detail}\0`;
}

/** `text` may end after the first field. */
export function parseHeader(text: string): ManifestHeader {
  const [copyBytes, ...packs] = text.slice(0, text.indexOf('\0')).split(' ');
  return { copyBytes: Number(copyBytes), packs };
}

/** The entries are parsed as they are read, and can be read once. */
export function parseManifest(text: string): Manifest {
  return { ...parseHeader(text), entries: parseEntries(text) };
}

function* parseEntries(text: string): Generator<ManifestEntry> {
  let at = 0;
  const readField = () => {
    const start = at;
    at = text.indexOf('\0', start) + 1 || text.length;
    return text.slice(start, at - 1);
  };
  readField();
  readField();
  while (at < text.length) {
    const [kind, mode, mtime, digest] = readField().split(' ');
    yield {
      kind: kind as ManifestEntry['kind'],
      mode: Number.parseInt(mode!, 8),
      mtimeSeconds: Number(mtime),
      digest,
      path: readField(),
      detail: readField(),
    };
  }
}
