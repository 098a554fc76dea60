/**
 * Probes an account and a directory. Each probe has a process of its own (probe.pl), so one that
 * hangs delays no other, and it is not repeated until that process has ended.
 */

import { constants } from 'node:os';
import { text } from 'node:stream/consumers';
import { getSystemErrorName } from 'node:util';
import type { ProbeRequest } from '#actors/ports/processes.ts';
import type { Obstacle, Prerequisite, ProbeAnswer } from '#protocol/agents/prerequisites.ts';
import { decodeAccount } from '#protocol/auth/accounts.ts';
import { getCurrentAccount } from '../../auth/current-account.ts';
import { formatOwner, type UserLookupResult, type UserResolver } from '../host/users.ts';
import { forkAs } from '../wrapper/launcher.ts';
import { MountTable } from './mount-table.ts';

const ANSWER_TIMEOUT_MS = 10_000;
/** Bounds the processes that one account can leave hanging. */
const PROBES_PER_ACCOUNT_MAX = 500;
/**
 * A submitter creates a marker file in its directory, by which a probe tells whether this host sees
 * the same directory. The submitter normally removes it. It leaves one that a host still has to
 * see, or may be killed, so the agent removes it this long after the last probe.
 */
const MARKER_TTL_MS = 600_000;

interface Call {
  readonly owner: string;
  /** Resolves with the process' line, or with undefined after `ANSWER_TIMEOUT_MS`. */
  readonly answer: Promise<string | undefined>;
}

export class Prober {
  private readonly sandboxes: string;
  private readonly users: UserResolver;
  private readonly mounts: MountTable;
  private readonly currentAccount = getCurrentAccount();
  private readonly calls = new Map<string, Call>();
  private readonly markerTimers = new Map<string, NodeJS.Timeout>();

  constructor(sandboxes: string, users: UserResolver) {
    this.sandboxes = sandboxes;
    this.users = users;
    this.mounts = new MountTable(`${sandboxes}/.mounts`);
  }

  /** Never rejects. */
  async probe(request: ProbeRequest): Promise<ProbeAnswer> {
    const { kind, path = this.sandboxes, markerFile = '' } = request;
    const account = decodeAccount(request.account, request.isUid) ?? this.currentAccount;
    // The agent's own account may be missing from the user database.
    const user = await new Promise<UserLookupResult | undefined>((found) =>
      account === this.currentAccount ? found(undefined) : this.users.find(account, found),
    );
    if (user && 'failure' in user) return { error: user.failure, obstacle: user.obstacle };
    const owner = formatOwner(user);
    if (owner !== '' && process.getuid!() !== 0)
      return { error: 'only an agent that runs as root can change the user' };
    if (kind === 'account') return {};
    const bare = this.findBareMount([request]);
    if (bare !== undefined) return { obstacle: bare };
    const line = await this.call(owner, kind, path, markerFile);
    if (!line?.startsWith('has ')) return { obstacle: this.toObstacle(request, line) };
    // The fingerprint is empty if the directory exists here, but lacks the marker file.
    const fingerprint = line.slice('has '.length).trim() || undefined;
    if (fingerprint && markerFile) this.removeMarkerLater(owner, path, markerFile);
    return { fingerprint };
  }

  /**
   * Finds a path below a mount point whose file system is missing. The directory exists all the
   * same, so a task would run there, and write to the wrong disk.
   */
  findBareMount(prerequisites: readonly Prerequisite[] = []): Obstacle | undefined {
    for (const { kind, path } of prerequisites) {
      const point = path && this.mounts.findBare(path);
      if (!point) continue;
      const message = `${point} is not mounted: mount it, or delete its line in ${this.mounts.file}`;
      return { kind, path, message };
    }
    return undefined;
  }

  /** `line` is what probe.pl has answered, if anything. */
  toObstacle({ kind, path }: Prerequisite, line = ''): Obstacle {
    const failure = /^failed (\P{Cc}{1,160})/u.exec(line)?.[1];
    if (failure) return { kind, path, message: `the agent cannot run a probe: ${failure}` };
    const key = /^unmounted (.{1,160})/.exec(line)?.[1];
    if (key)
      return { kind, path, message: `the automounter cannot mount ${key}`, isUnmounted: true };
    const [, verdict, errno] = /^(missing|broken) ([1-9]\d*)/.exec(line) ?? [];
    if (kind === 'sandbox' && verdict === 'missing') {
      const message = `other accounts cannot reach the sandboxes in ${this.sandboxes}: use a --data that all accounts may pass, not in /root`;
      return { kind, message };
    }
    const point = this.mounts.listAbove(path ?? this.sandboxes).at(-1)?.point;
    const subject = `a task's directory${point === undefined ? '' : ` in ${point}`}`;
    if (verdict === 'missing')
      return { kind, path, message: `${subject} is missing or not accessible`, isMissing: true };
    const cause = verdict ? `fails with ${getErrorName(Number(errno))}` : 'does not answer';
    return { kind, path, message: `the file system of ${subject} ${cause}` };
  }

  /**
   * Resolves with undefined if this probe hangs, if an earlier one of the same directory still
   * does, or if the account has too many probes. The file system then counts as not answering.
   */
  private async call(owner: string, action: string, path: string, markerFile: string) {
    // A file system that is mounted anew answers although calls to the old one still hang.
    const key = JSON.stringify([owner, path, this.mounts.listAbove(path)]);
    while (this.calls.has(key))
      if ((await this.calls.get(key)!.answer) === undefined) return undefined;
    const own = [...this.calls.values()].filter((call) => call.owner === owner);
    if (own.length >= PROBES_PER_ACCOUNT_MAX) return undefined;
    const answer = new Promise<string | undefined>((resolve) => {
      const timer = setTimeout(resolve, ANSWER_TIMEOUT_MS, undefined);
      void forkAs(['probe', owner, action, path, markerFile])
        .then(text)
        .catch(({ message }: Error) => `failed ${message}`)
        .then((line) => {
          clearTimeout(timer);
          this.calls.delete(key);
          resolve(line);
        });
    });
    this.calls.set(key, { owner, answer });
    return answer;
  }

  /** A leftover marker is harmless: it is empty, and its name is never reused. */
  private removeMarkerLater(owner: string, path: string, markerFile: string): void {
    const remove = () => {
      this.markerTimers.delete(markerFile);
      void this.call(owner, 'remove', path, markerFile);
    };
    clearTimeout(this.markerTimers.get(markerFile));
    this.markerTimers.set(markerFile, setTimeout(remove, MARKER_TTL_MS).unref());
  }
}

/** Node calls the most common error of NFS "Unknown system error -116". */
function getErrorName(errno: number): string {
  return errno === constants.errno.ESTALE ? 'ESTALE' : getSystemErrorName(-errno);
}
