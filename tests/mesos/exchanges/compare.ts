/**
 * Compares a recorded value with ours. Placeholders and values map one to one throughout a
 * recording.
 */
import type { Json } from '../http-response.ts';
import { findPlaceholders } from './recording.ts';

/** Paths whose values differ in every run. Only the type is compared. */
const MEASURED = [
  /\.(executor_pid|status_update_uuid)$/,
  /\.flags(\.port|\[port\]\.value)$/,
  /\.statistics\.(cpus_\w+_time_secs|mem_rss_bytes)$|\.resource_statistics\.(cpus_\w+_time_secs|mem_rss_bytes)$/,
  // Metrics of durations, of the host, and of messages (the recorder sent more than the recording
  // shows).
  /[.[](system\/|registrar\/state_|allocator\/mesos\/allocation_run|\w+\/uptime_secs)/,
  /\/(event_queue_\w+|messages_\w+|valid_status_updates|events(\/heartbeat)?)(\]\.value)?$/,
  /^body\.(avg_load_\w+|cpus_total|mem_(free|total)_bytes)$/,
];
/** Lists whose order is compared. Mesos builds its other lists from hash tables. */
const ORDERED = /\.(statuses|arguments|reservations|range)$|^body\.tasks$/;
const OMITTED = /^<(as |but for |\d+ characters)/;
const MORE = /^<(\d+) more>$/;
const ID = /^<(uuid|\w+-id)(-\d+)?>$/;

const forms: readonly (readonly [placeholder: RegExp, pattern: string])[] = [
  [ID, '[\\w.-]+'],
  [/^<any>$/, '.+'],
  [/^"?<number: /, '[\\d.e+-]+'],
  [/^<16 bytes, base64>$/, '[A-Za-z0-9+/]{22}=='],
  [/^<(master|agent)>$/, '[\\w.-]+:\\d+'],
  [/^<\w+-dir>$/, '.*'],
];

export class Comparison {
  /** The value bound to each placeholder. */
  readonly values: Map<string, string>;
  /**
   * Placeholders of frameworks that predate the recording. List entries that belong to them are
   * skipped.
   */
  private readonly unknownFrameworks: readonly string[];

  constructor(unknownFrameworks: readonly string[] = [], values: Iterable<[string, string]> = []) {
    this.unknownFrameworks = unknownFrameworks;
    this.values = new Map(values);
  }

  /** Returns one line per difference, starting with its location under `path`. */
  compare(path: string, recorded: Json, ours: Json): string[] {
    if (recorded === ours) return [];
    if (ours === undefined) return [`${path}: missing ${formatValue(recorded)}`];
    if (recorded === undefined) return [`${path}: surplus ${formatValue(ours)}`];
    if (Array.isArray(recorded) && Array.isArray(ours))
      return this.compareLists(path, recorded, ours);
    if (isObject(recorded) && isObject(ours))
      return Object.keys({ ...recorded, ...ours }).flatMap((key) =>
        this.compare(`${path}.${key}`, recorded[key], ours[key]),
      );
    if (typeof recorded === 'string' && this.matches(recorded, ours)) return [];
    if (typeof recorded === typeof ours && MEASURED.some((locate) => locate.test(path))) return [];
    return [`${path}: Mesos ${formatValue(recorded)}, ours ${formatValue(ours)}`];
  }

  /** Like `compare`, but does not bind placeholders. */
  compareWithoutBinding(path: string, recorded: Json, ours: Json): string[] {
    return new Comparison(this.unknownFrameworks, this.values).compare(path, recorded, ours);
  }

  private compareLists(path: string, all: readonly Json[], ours: readonly Json[]): string[] {
    const more = all.find((entry) => typeof entry === 'string' && MORE.test(entry));
    const recorded = all.filter(
      (entry) => entry !== more && !this.belongsToUnknownFramework(entry),
    );
    const locate = (entry: Json) => `${path}[${getEntryName(entry) ?? ''}]`;
    const matchIndexes = ORDERED.test(path)
      ? recorded.map((_, index) => index)
      : this.matchIndexes(locate, recorded, ours);
    const unknown = all.length - recorded.length + Number(MORE.exec(more)?.[1] ?? 1) - 1;
    const surplus = ours.filter((_, index) => !matchIndexes.includes(index)).slice(unknown);
    return [
      ...recorded.flatMap((entry, at) =>
        this.compare(locate(entry), entry, ours[matchIndexes[at]!]),
      ),
      ...surplus.flatMap((entry) => this.compare(locate(entry), undefined, entry)),
    ];
  }

  /** Returns, for each recorded entry, the index of our most similar entry, or -1. */
  private matchIndexes(
    locate: (entry: Json) => string,
    recorded: readonly Json[],
    ours: readonly Json[],
  ) {
    const pairs = recorded.flatMap((entry, from) =>
      ours.flatMap((other, to) =>
        this.compareWithoutBinding('', getEntryName(entry), getEntryName(other)).length === 0
          ? [{ from, to, distance: this.compareWithoutBinding(locate(entry), entry, other).length }]
          : [],
      ),
    );
    const matchIndexes = recorded.map(() => -1);
    for (const { from, to } of pairs.sort((a, b) => a.distance - b.distance))
      if (matchIndexes[from] === -1 && !matchIndexes.includes(to)) matchIndexes[from] = to;
    return matchIndexes;
  }

  private belongsToUnknownFramework(entry: Json): boolean {
    const owner = isObject(entry) ? [entry.framework_id, entry.framework_info, entry.id] : entry;
    return findPlaceholders(owner, 'framework-id').some((id) =>
      this.unknownFrameworks.includes(id),
    );
  }

  private matches(recorded: string, ours: Json): boolean {
    if (OMITTED.test(recorded)) return true;
    if (/^<number: [^>]*>$/.test(recorded)) return typeof ours === 'number';
    if (typeof ours !== 'string') return false;
    // The recorded agents shared the master's process. An agent in its own process is always
    // `slave(1)`.
    const parts = recorded
      .replace(/slave\(\d+\)(@<master>)?/g, (_, at) => (at ? 'slave(1)@<agent>' : 'slave(1)'))
      .split(/("<number: \w+>"|<[^<>]+>)/);
    const pattern = parts.map((part) => `(${this.toPattern(part)})`).join('');
    const found = new RegExp(`^${pattern}$`, 's').exec(ours);
    return (
      found !== null && parts.every((part, at) => !ID.test(part) || this.bind(part, found[at + 1]!))
    );
  }

  private toPattern(part: string): string {
    const known = this.values.get(part);
    const form = known === undefined && forms.find(([placeholder]) => placeholder.test(part));
    return form ? form[1] : (known ?? part).replace(/[^\w\s]/g, '\\$&');
  }

  private bind(placeholder: string, value: string): boolean {
    if (!this.values.has(placeholder) && ![...this.values.values()].includes(value))
      this.values.set(placeholder, value);
    return this.values.get(placeholder) === value;
  }
}

function isObject(value: Json): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Only entries with the same name are matched with each other. */
function getEntryName(entry: Json): Json {
  return isObject(entry) ? (entry.name ?? entry.framework_info?.name ?? entry.type) : entry;
}

function formatValue(value: Json): string {
  const text = JSON.stringify(value);
  return text.length > 400 ? `${text.slice(0, 400)}…` : text;
}
