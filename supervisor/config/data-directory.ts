/**
 * The supervisor's files in the data directory: the cluster's id and format version, its coords,
 * its secrets, and the running processes.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, watch, watchFile } from 'node:fs';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import { isOlderRelease, version } from '#runtime/process/version.ts';
import { replaceFileSync } from '#runtime/storage/blocking-files.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import type { ProcessIdentity } from '../core/process-identity.ts';
import { closeNewDisks, isEmptyDirectory } from './mount-points.ts';

const FORMAT = formatVersions.dataDirectory;

const clusterFile = z.object({
  format: z.int(),
  /** The version that created the directory, or was last finalized. Older releases refuse it. */
  version: z.string(),
  clusterId: z.string(),
  /**
   * The coords that bootstrapped the cluster, if it was bootstrapped on this host. `coords.json`
   * has the current ones.
   */
  coords: z.array(z.int().min(1).max(255)),
  /**
   * Coords that have responded at least once. They have their data and are never bootstrapped
   * again. A coord that has never responded has made no Paxos promise, so it can safely bootstrap
   * later, even after the others have a leader.
   */
  initializedCoords: z.array(z.int()).default([]),
});
export type ClusterRecord = z.infer<typeof clusterFile>;

/**
 * The desired set of local coords. `mesozoo coord` writes it, and the supervisor starts and stops
 * coords to match.
 */
const coordsFile = z.object({
  /** The coords that run on this host, whether or not they are members of the quorum. */
  present: z.array(z.int().min(1).max(255)),
  /**
   * The highest coord number ever assigned. Numbers are not reused, because each stands for the
   * promises on one disk.
   */
  lastNumber: z.int().min(0).max(255),
  /**
   * A coord that has been started but is not a member yet. Repeating `mesozoo coord add` resumes
   * with it.
   */
  joining: z.int().optional(),
});
export type CoordsRecord = z.infer<typeof coordsFile>;

const secretNames = ['coord', 'master', 'agent', 'client', 'system'] as const;
const secret = z.string().min(1);
const generations = z.array(secret).min(1).readonly();
export const keyringSchema = z.object({
  current: secret,
  accepted: generations,
  known: generations,
  passwords: generations,
});
const secretsFile = z.strictObject({
  coord: secret,
  master: secret,
  agent: secret,
  client: secret,
  system: secret,
  /** The generations of `system`, and the rotation that added the last. Absent until there is one. */
  keyring: keyringSchema.optional(),
  rotationId: z.string().optional(),
});
export type Secrets = Readonly<z.infer<typeof secretsFile>>;
const toVariable = (name: string) => `MESOZOO_${name.toUpperCase()}_SECRET`;

const processesFile = z.object({
  supervisor: z.object({ pid: z.int(), startedAt: z.string() }).optional(),
  natsUrl: z.string().optional(),
  /** `portOffset` and `zooCfg` determine the ports of an added coord. */
  portOffset: z.int().optional(),
  zooCfg: z.string().optional(),
  children: z
    .array(z.object({ name: z.string(), pid: z.int(), startedAt: z.string() }))
    .default([]),
});
export type ProcessesRecord = z.infer<typeof processesFile>;
export type ChildRecord = ProcessIdentity & { readonly name: string };

const POLL_MS = 1000;
export const SECRETS_REMEDY =
  'copy it from another host with a coord or master, or from a restored backup';

/** Returns 1 to `count`. */
export function listNumbers(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}

export function createClusterRecord(coords: number[]): ClusterRecord {
  const clusterId = `c-${randomBytes(8).toString('hex')}`;
  return { format: FORMAT, version, clusterId, coords, initializedCoords: [] };
}

/** Throws WRONG_DATA_DIRECTORY, which names `source` and quotes none of the text. */
export function parseSecrets(json: string, source: string): Secrets {
  try {
    return secretsFile.parse(JSON.parse(json));
  } catch {
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${source} is not a valid secrets.json: ${SECRETS_REMEDY}`,
    );
  }
}

/** Reads the variables of Docker Compose's `.env`. Throws as `parseSecrets` does. */
export function parseSecretVariables(variables: NodeJS.Dict<string>, source: string): Secrets {
  const entries = secretNames.map((name) => [name, variables[toVariable(name)]]);
  return parseSecrets(JSON.stringify(Object.fromEntries(entries)), source);
}

/** Environment variables override the generated secrets, for use with an external NATS server. */
export function applySecretOverrides(secrets: Secrets): Secrets {
  const entries = secretNames.map((name) => [name, process.env[toVariable(name)] ?? secrets[name]]);
  return { ...secrets, ...Object.fromEntries(entries) };
}

/** Returns the names of the variables that override a secret. */
export function listSecretOverrides(): string[] {
  return secretNames.map(toVariable).filter((variable) => variable in process.env);
}

/** The result begins with `s_`, because nats-server would parse bare digits as a number. */
export function generateSecret(): string {
  return `s_${randomBytes(18).toString('hex')}`;
}

export class DataDirectory {
  readonly path: string;
  readonly secretsPath: string;
  private generatedSecrets: Secrets | undefined;

  constructor(path: string) {
    this.path = resolve(path);
    this.secretsPath = this.resolve('secrets.json');
  }

  exists(): boolean {
    return existsSync(this.resolve('cluster.json'));
  }

  resolve(name: string): string {
    return join(this.path, name);
  }

  logPath(name: string): string {
    return join(this.path, 'logs', `${name}.log`);
  }

  /**
   * Opens the cluster in this directory, or creates one with `coords` coords. Throws
   * WRONG_DATA_DIRECTORY if the existing cluster has another format or another number of coords.
   */
  openCluster(coords: number | undefined): ClusterRecord {
    makeTraversable(this.path);
    mkdirSync(join(this.path, 'logs'), { recursive: true, mode: 0o700 });
    closeNewDisks(this.path);
    const existing = this.readCluster();
    if (existing === undefined) {
      const created = createClusterRecord(listNumbers(coords ?? 3));
      this.write('cluster.json', created);
      return created;
    }
    const { length } = this.readCoords().present;
    if (coords !== undefined && coords !== length)
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `${this.path} contains a cluster of ${length} coords, not ${coords}: ` +
          'start it without --coords, or use a new directory with --data DIR',
      );
    return existing;
  }

  /**
   * Initializes the directory of a joined host, which has no coord or one that is about to become a
   * member. Idempotent.
   */
  initJoinedCluster(clusterId: string, coords: readonly number[]): void {
    if (this.exists()) return;
    this.recordCoords({ present: [...coords], lastNumber: coords[0] ?? 0, joining: coords[0] });
    this.write('cluster.json', { format: FORMAT, version, clusterId, coords: [] });
  }

  /** Calls `handler` whenever `coords.json` is written, for the lifetime of the process. */
  onCoordsChanged(handler: () => void): void {
    const poll = () => watchFile(this.resolve('coords.json'), { interval: POLL_MS }, handler);
    try {
      watch(this.path, (_, name) => name === 'coords.json' && handler()).once('error', poll);
    } catch {
      // The account has exhausted its inotify watches, as editors often do.
      poll();
    }
  }

  /**
   * Returns the current coords; these are the initial ones until one is added or removed. Throws
   * WRONG_DATA_DIRECTORY.
   */
  readCoords(): CoordsRecord {
    const content = this.read('coords.json');
    if (content === undefined) {
      const present = this.readCluster()?.coords;
      if (present === undefined)
        throw new MesozooError('WRONG_DATA_DIRECTORY', `there is no cluster in ${this.path}`);
      return { present, lastNumber: Math.max(...present) };
    }
    const record = coordsFile.safeParse(content);
    if (record.success) return record.data;
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${this.resolve('coords.json')} is invalid (${record.error.issues[0]?.message})`,
    );
  }

  recordCoords(record: CoordsRecord): void {
    this.write('coords.json', record);
  }

  /** Records a finalized upgrade, after which older releases refuse the directory. */
  raiseVersion(finalized: string): void {
    const cluster = this.readCluster()!;
    if (!isOlderRelease(finalized, cluster.version))
      this.write('cluster.json', { ...cluster, version: finalized });
  }

  markInitialized(cluster: ClusterRecord, seen: Iterable<number>): ClusterRecord {
    const initialized = new Set([...cluster.initializedCoords, ...seen]);
    if (initialized.size === cluster.initializedCoords.length) return cluster;
    const updated = {
      // An upgrade may have been finalized since `cluster` was read.
      ...(this.readCluster() ?? cluster),
      initializedCoords: [...initialized].sort((one, other) => one - other),
    };
    this.write('cluster.json', updated);
    return updated;
  }

  /**
   * Reads the secrets, generating them at the first start. Throws WRONG_DATA_DIRECTORY if they are
   * lost.
   */
  loadSecrets(): Secrets {
    const secrets = this.peekSecrets();
    if (!existsSync(this.secretsPath)) this.write('secrets.json', secrets);
    return secrets;
  }

  /** Returns what `loadSecrets` would, and writes nothing. */
  peekSecrets(): Secrets {
    const path = this.secretsPath;
    if (existsSync(path)) return parseSecrets(readFileSync(path, 'utf8'), path);
    const hasData = (name: string) =>
      /^(coord|master)-\d+$/.test(name) && !isEmptyDirectory(this.resolve(name));
    if (existsSync(this.path) && readdirSync(this.path).some(hasData))
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `${path} is missing, and the cluster cannot use its data without it: ${SECRETS_REMEDY}`,
      );
    this.generatedSecrets ??= secretsFile.parse(
      Object.fromEntries(secretNames.map((name) => [name, generateSecret()])),
    );
    return this.generatedSecrets;
  }

  readProcesses(): ProcessesRecord {
    const remedy = "stop this host's mesozoo processes, and delete the file";
    try {
      return this.readValid('processes.json', processesFile, remedy) ?? { children: [] };
    } catch (error) {
      // The file is not synced, so a power cut can leave it empty or full of zeros.
      const isSyntaxError = (error as Error).cause instanceof SyntaxError;
      if (isSyntaxError && !readFileSync(this.resolve('processes.json')).some(Boolean))
        return { children: [] };
      throw error;
    }
  }

  recordProcesses(record: ProcessesRecord): void {
    // No fsync: after a crash of the host, none of these processes exists.
    this.write('processes.json', record, false);
  }

  /** Throws WRONG_DATA_DIRECTORY and UNSUPPORTED_FORMAT. */
  readCluster(): ClusterRecord | undefined {
    const content = this.read('cluster.json');
    if (content === undefined) return undefined;
    const format = z.object({ format: z.int(), version: z.string() }).safeParse(content);
    if (!format.success || format.data.format !== FORMAT) {
      const [existing, writer] = format.success
        ? [format.data.format, `mesozoo ${format.data.version}`]
        : ['?', 'an unknown program'];
      throw new MesozooError(
        'UNSUPPORTED_FORMAT',
        `${this.path} was written by ${writer} in format ${existing}, but mesozoo ${version} needs format ${FORMAT}: ` +
          'run the version that wrote it, or use a new directory with --data DIR',
      );
    }
    const record = clusterFile.safeParse(content);
    if (!record.success)
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `${this.resolve('cluster.json')} is invalid (${record.error.issues[0]?.path.join('.')}: ` +
          `${record.error.issues[0]?.message}): repair it, or move ${this.path} away and restore a backup`,
      );
    if (isOlderRelease(version, record.data.version))
      throw new MesozooError(
        'UNSUPPORTED_FORMAT',
        `${this.path} has the cluster version ${record.data.version}, but this is mesozoo ${version}: run that version or a later one`,
      );
    return record.data;
  }

  /** Like `read`, and also throws if the content does not match the schema. */
  readValid<Value>(name: string, schema: z.ZodType<Value>, remedy: string): Value | undefined {
    const parsed = schema.optional().safeParse(this.read(name));
    if (parsed.success) return parsed.data;
    throw new MesozooError('WRONG_DATA_DIRECTORY', `${this.resolve(name)} is invalid: ${remedy}`);
  }

  /** Reads a JSON file; returns undefined if it does not exist. Throws WRONG_DATA_DIRECTORY. */
  read(name: string): unknown {
    let content: string;
    try {
      content = readFileSync(this.resolve(name), 'utf8');
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') return undefined;
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `${this.path} cannot be read as a data directory (${code}): choose another one with --data DIR`,
        { cause: error },
      );
    }
    try {
      return JSON.parse(content);
    } catch (cause) {
      // The parser's message would quote the text, which may have a secret.
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `${this.resolve(name)} is not valid JSON: repair it, or move ${this.path} away and restore a backup`,
        { cause },
      );
    }
  }

  write(name: string, content: unknown, synced = true): void {
    this.writeText(name, `${JSON.stringify(content, null, 2)}\n`, synced);
  }

  /** Replaces a file atomically. Only the owner can read it. */
  writeText(name: string, text: string, synced = true): void {
    replaceFileSync(this.resolve(name), text, { isSynced: synced });
  }
}
