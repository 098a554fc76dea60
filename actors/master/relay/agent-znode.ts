/**
 * Maintains an agent's ephemeral znode, for clients that watch the agents. Tasks do not depend on
 * it, so the quorum may be unavailable for any time. The leading master owns the znode. It waits
 * while another session has it, such as that of the previous leader.
 */

import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { RecipeDeps } from '../../client/recipes/common.ts';
import { Presence } from '../../client/recipes/presence.ts';
import { systemAcl } from '../../client/system-acl.ts';
import { msUntilAlignedTick } from '../../core/timer-coalescing.ts';
import type { Timer } from '../../ports/actor.ts';

export interface AgentZnodeOptions {
  readonly agentId: AgentId;
  /** `user:password` */
  readonly digest: SecretSource;
  readonly intervalMs: number;
  /** Returns the current content of the znode. */
  readonly describe: () => Readonly<Record<string, unknown>>;
}

export class AgentZnode {
  private readonly deps: RecipeDeps;
  private readonly options: AgentZnodeOptions;
  private presence: Presence | undefined;
  private lastWritten = '';
  private timer: Timer | undefined;

  constructor(deps: RecipeDeps, options: AgentZnodeOptions) {
    this.deps = deps;
    this.options = options;
  }

  start(): void {
    const { agentId, digest } = this.options;
    this.lastWritten = this.text();
    this.presence = new Presence(this.deps, treePaths.agent(agentId), this.lastWritten, {
      acl: systemAcl(digest),
    });
  }

  /**
   * Schedules a write within `intervalMs`, which is skipped if the content is unchanged. The writes
   * of all agents are aligned, so that they share a commit.
   */
  changed(): void {
    if (this.presence === undefined) return;
    const { clock } = this.deps;
    this.timer ??= clock.after(msUntilAlignedTick(clock, this.options.intervalMs), () => {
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
    if (text === this.lastWritten) return;
    this.lastWritten = text;
    this.presence?.set(text);
  }

  private text(): string {
    return JSON.stringify(this.options.describe());
  }
}
