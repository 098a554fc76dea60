/**
 * The agent in the tree: its ephemeral znode, for anyone who watches. The quorum may be away for as long as it likes; the
 * agent's tasks do not depend on it. That of a joined machine is kept by the leading master.
 */
import type { AgentId } from '../../../protocol/core/ids.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { RecipeDeps } from '../../client/recipes/parts.ts';
import { Presence } from '../../client/recipes/presence.ts';
import { systemAcl } from '../../client/system-acl.ts';
import type { Timer } from '../../ports/actor.ts';

export interface AgentZnodeOptions {
  readonly agentId: AgentId;
  /** `user:password` */
  readonly digest: string;
  readonly intervalMs: number;
  /** What the znode says now. */
  readonly describe: () => Readonly<Record<string, unknown>>;
}

export class AgentZnode {
  private readonly deps: RecipeDeps;
  private readonly options: AgentZnodeOptions;
  private presence: Presence | undefined;
  private told = '';
  private timer: Timer | undefined;

  constructor(deps: RecipeDeps, options: AgentZnodeOptions) {
    this.deps = deps;
    this.options = options;
  }

  start(): void {
    const { agentId, digest } = this.options;
    this.told = this.text();
    this.presence = new Presence(this.deps, treePaths.agent(agentId), this.told, {
      acl: systemAcl(digest),
      // Another session's is a former run's of this agent.
      takesOver: true,
    });
  }

  /** Something that the znode says may have changed: it is written within the interval. */
  changed(): void {
    if (this.presence === undefined) return;
    this.timer ??= this.deps.clock.after(this.options.intervalMs, () => {
      this.timer = undefined;
      this.write();
    });
  }

  stop(): void {
    this.timer?.cancel();
    this.presence?.stop();
    this.presence = undefined;
  }

  private write(): void {
    const text = this.text();
    if (text === this.told) return;
    this.told = text;
    this.presence?.set(text);
  }

  private text(): string {
    return JSON.stringify(this.options.describe());
  }
}
