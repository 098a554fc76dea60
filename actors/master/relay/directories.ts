/**
 * Finds out which agents have one certain directory, and not another one of the same name: one in which a mark lies, or one
 * that looks as it does on an agent that is known to have it. Inode and times are the same wherever a file system is
 * mounted; on another one they are not, even where one machine is a copy of the other, since the mark has changed them.
 */

import type { AgentMessages } from '../../../protocol/agents/messages.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { markerFilePattern } from '../../../protocol/tasks/spec/task-info.ts';
import type {
  Directory,
  DirectoryFound,
  DirectorySearch,
} from '../../client/system/bundled-framework.ts';
import type { Clock } from '../../ports/actor.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

export interface DirectoriesDeps {
  readonly clock: Clock;
  readonly agents: AgentRegistry;
  readonly messenger: AgentMessenger;
  /** Whether the agents that are there have had time to register with this leader. */
  readonly isSettled: () => boolean;
}

interface Look {
  readonly directory: Directory;
  readonly mark?: string | undefined;
  readonly begunMs: number;
  readonly patienceMs: number;
  readonly asked: Set<AgentId>;
  /** Asked, and no answer yet. */
  readonly open: Set<AgentId>;
  readonly prints: Map<AgentId, string>;
  problem?: string | undefined;
  /** Also those that register while it lasts. */
  readonly asksAll: boolean;
  /** What was found so far is enough, if nothing more comes soon. */
  readonly hasFound: (prints: Prints) => boolean;
  readonly done: (look: Look) => void;
}

/** Once one agent has it, nobody waits longer for one whose file system hangs: what comes later is found later. */
const SOON_MS = 500;
/** Shorter than clients wait for an answer. */
const PATIENCE_MS = 4_000;
const COMPARED_WITH = 3;
/** Whoever submits from a directory does it again: one agent then answers for all that had it a moment ago. */
const RECENT_MS = 60_000;

type Prints = ReadonlyMap<AgentId, string>;

interface Recent {
  readonly agents: readonly AgentId[];
  /** How many were asked, and answered. */
  readonly asked: number;
  readonly atMs: number;
}

export class Directories implements DirectorySearch {
  private readonly deps: DirectoriesDeps;
  private readonly looks = new Map<string, Look>();
  /** By `keyOf`. */
  private readonly recent = new Map<string, Recent>();
  private lastId = 0;

  constructor(deps: DirectoriesDeps) {
    this.deps = deps;
  }

  find(directory: Directory, mark: string, found: DirectoryFound): void {
    const { agents } = this.deps;
    const before = this.recent.get(keyOf(directory));
    const active = [...agents.all()].filter(({ chart }) => chart.state === 'active').length;
    const first = before?.asked === active && before.agents.find((id) => agents.isActive(id));
    if (!first) {
      this.findAll(directory, mark, found);
      return;
    }
    this.look(
      {
        directory,
        mark: fileOf(mark),
        patienceMs: SOON_MS,
        asksAll: false,
        hasFound: () => false,
        done: ({ prints }) => {
          if (having(mark, prints).length > 0) found(before.agents, before.asked);
          else this.findAll(directory, mark, found);
        },
      },
      [first],
    );
  }

  findMore(
    directory: Directory,
    known: readonly AgentId[],
    found: (agents: readonly AgentId[]) => void,
  ): void {
    const { agents } = this.deps;
    const having = new Set(known);
    const others = [...agents.all()].filter(({ id }) => agents.isActive(id) && !having.has(id));
    const some = known.filter((id) => agents.isActive(id)).slice(0, COMPARED_WITH);
    if (others.length === 0 || some.length === 0) return;
    this.look(
      {
        directory,
        patienceMs: PATIENCE_MS,
        asksAll: false,
        hasFound: () => false,
        done: ({ prints }) => {
          const right = new Set(some.map((id) => prints.get(id)));
          found(
            others.map(({ id }) => id).filter((id) => prints.has(id) && right.has(prints.get(id))),
          );
        },
      },
      [...some, ...others.map(({ id }) => id)],
    );
  }

  answered({
    agentId,
    requestId,
    fingerprint,
    error: problem,
  }: AgentMessages['directoryProbed']): void {
    const look = this.looks.get(requestId);
    if (look === undefined || !look.open.delete(agentId)) return;
    if (fingerprint !== undefined) look.prints.set(agentId, fingerprint);
    look.problem ??= problem;
    this.settle(requestId, look);
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [key, { atMs }] of this.recent)
      if (nowMs - atMs > RECENT_MS) this.recent.delete(key);
    for (const [id, look] of this.looks) {
      if (look.asksAll) this.askAll(id, look);
      this.settle(id, look);
    }
  }

  end(): void {
    this.looks.clear();
  }

  private findAll(directory: Directory, mark: string, found: DirectoryFound): void {
    this.look({
      directory,
      mark: fileOf(mark),
      patienceMs: PATIENCE_MS,
      asksAll: true,
      hasFound: (prints) => having(mark, prints).length > 0,
      done: ({ prints, asked, open, problem }) => {
        const agents = having(mark, prints);
        const atMs = this.deps.clock.monotonicMs();
        if (agents.length > 0 && open.size === 0)
          this.recent.set(keyOf(directory), { agents, asked: asked.size, atMs });
        found(agents, asked.size, problem);
      },
    });
  }

  private look(
    what: Omit<Look, 'begunMs' | 'asked' | 'open' | 'prints'>,
    whom?: readonly AgentId[],
  ): void {
    const { clock } = this.deps;
    const id = String(++this.lastId);
    const look: Look = {
      ...what,
      begunMs: clock.monotonicMs(),
      asked: new Set(),
      open: new Set(),
      prints: new Map(),
    };
    this.looks.set(id, look);
    if (whom === undefined) this.askAll(id, look);
    else for (const agentId of whom) this.ask(id, look, agentId);
    clock.after(SOON_MS, () => this.settle(id, look));
  }

  private askAll(id: string, look: Look): void {
    for (const agent of this.deps.agents.all())
      if (agent.chart.state === 'active' && !look.asked.has(agent.id)) this.ask(id, look, agent.id);
  }

  private ask(requestId: string, look: Look, agentId: AgentId): void {
    look.asked.add(agentId);
    look.open.add(agentId);
    const { directory, mark } = look;
    this.deps.messenger.send(agentId, {
      type: 'probeDirectory',
      requestId,
      path: directory.path,
      ...(directory.account !== undefined && { account: directory.account }),
      ...(mark !== undefined && { markerFile: mark }),
    });
  }

  private settle(id: string, look: Look): void {
    if (!this.looks.has(id)) return;
    const agoMs = this.deps.clock.monotonicMs() - look.begunMs;
    const isComplete = look.open.size === 0 && (!look.asksAll || this.deps.isSettled());
    const isEnough = look.hasFound(look.prints) && (look.open.size === 0 || agoMs >= SOON_MS);
    if (!isComplete && !isEnough && agoMs < look.patienceMs) return;
    this.looks.delete(id);
    look.done(look);
  }
}

function keyOf({ path, account = '' }: Directory): string {
  return `${account}:${path}`;
}

function fileOf(mark: string): string | undefined {
  return markerFilePattern.test(mark) ? mark : undefined;
}

/** Where nobody could leave a file, the mark is what the directory looks like. */
function having(mark: string, prints: Prints): AgentId[] {
  const isFile = fileOf(mark) !== undefined;
  return [...prints]
    .filter(([, fingerprint]) => isFile || fingerprint === mark)
    .map(([agentId]) => agentId);
}
