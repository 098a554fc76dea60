/**
 * The version of every file format and peer protocol. Increment one when the previous release would
 * misread the new form; formats/README.md has the rules.
 */
import { MesozooError } from './errors.ts';

export const formatVersions = {
  /** `cluster.json`, which also stands for the supervisor's other files. */
  dataDirectory: 3,
  /** A coord's identity file. */
  coordIdentity: 3,
  /** A coord's log segments and snapshot files. */
  coordFiles: 2,
  /** The operations in one slot of the log. */
  logEntry: 2,
  /** The znodes and sessions inside a snapshot or a backup. */
  znodeTree: 2,
  /** The masters' records under `/mesozoo`. That znode's data is the cluster version. */
  systemZnodes: 3,
  /** The SQLite schema of the task history. */
  history: 3,
  /** An agent's identity file, which also stands for its checkpoint and its wrappers' records. */
  agentFiles: 2,
  backup: 1,
  /** A master's files with the objects of sources, which masters also send to each other. */
  sourcePack: 1,
  /** Messages between coords. */
  coordProtocol: 2,
  /** Replication of the history and of task secrets between masters, and the secrets' files. */
  masterProtocol: 1,
  /** Messages between masters and agents. An agent with another version gets no tasks. */
  agentProtocol: 9,
  /** Messages between an agent and its service proxy, which can outlive several upgrades. */
  proxyProtocol: 2,
} as const;
export type FormatName = keyof typeof formatVersions;

/** The formats that the previous release writes with a lower number. It may run beside this one. */
const previousFormatVersions: Partial<Record<FormatName, number>> = { history: 2 };

/**
 * The stored formats that release 1.0 wrote with a lower number. Stored data opens in every later
 * release (formats/README.md), so these never rise.
 */
export const oldestFormatVersions = {
  agentFiles: 1,
  coordIdentity: 2,
  history: 1,
  logEntry: 1,
  systemZnodes: 1,
  znodeTree: 1,
} as const satisfies Partial<Record<FormatName, number>>;

/** Whether this release reads version `found` of the format. */
export function isSupported(name: FormatName, found: unknown): boolean {
  const stored: Partial<Record<FormatName, number>> = oldestFormatVersions;
  const oldest = stored[name] ?? previousFormatVersions[name] ?? formatVersions[name];
  return typeof found === 'number' && found >= oldest && found <= formatVersions[name];
}

/**
 * Throws UNSUPPORTED_FORMAT unless this release reads version `found`. `source` is the subject of
 * the message, such as a path.
 */
export function assertFormat(name: FormatName, found: unknown, source: string): void {
  if (isSupported(name, found)) return;
  const supported = formatVersions[name];
  const isNumber = typeof found === 'number';
  const remedy =
    isNumber && found > supported
      ? 'upgrade mesozoo on this host'
      : 'stop the processes of the older release, and start them with this one';
  throw new MesozooError(
    'UNSUPPORTED_FORMAT',
    `${source} has ${isNumber ? `format ${found}` : 'an unknown format'}, but this release reads format ${supported}: ${remedy}`,
  );
}

/**
 * Describes each of another release's formats that this one cannot both read and write, as it must
 * to run beside that release. The newer release decides, because only it knows both forms.
 */
export function listIncompatibleFormats(running: Readonly<Record<string, unknown>>): string[] {
  const isShared = (name: FormatName) =>
    [formatVersions[name], previousFormatVersions[name]].includes(running[name] as number);
  return Object.entries(formatVersions)
    .filter(([name]) => name in running && !isShared(name as FormatName))
    .map(([name, own]) => `${name} ${own} instead of ${running[name]}`);
}

/** Checks the field `format` of a decoded message, before its shape is known. Absent means 1. */
export function assertMessageFormat(name: FormatName, message: unknown, source: string): void {
  assertFormat(name, (message as { format?: unknown } | null)?.format ?? 1, source);
}
