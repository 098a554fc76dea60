/**
 * Checks epoch fencing: once an agent has accepted an epoch, it rejects every message of an older
 * epoch, and it never starts an attempt that only a deposed master launched. The checker inspects
 * the messages between masters and agents.
 */

import { splitMasterMessage } from '#protocol/agents/batches.ts';
import type { AgentMessage, MasterMessage } from '#protocol/agents/messages.ts';
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { Violations } from '../core/violations.ts';
import type { VirtualProcess } from '../processes/processes.ts';

export interface EpochCheckerOptions {
  /** An agent ignores the messages for another incarnation. */
  readonly getIncarnation?: (agent: string) => string | undefined;
  readonly cluster: string;
  /** The agent's current run number; undefined while the agent is down, paused or shut down. */
  readonly getRun: (agent: string) => number | undefined;
  readonly after: (ms: number, run: () => void) => void;
}

/** An agent sends its rejection in the turn in which it received the message. */
const REFUSAL_MS = 20;

interface LaunchEpochs {
  /** At least one launch message arrived before the agent accepted a newer epoch. */
  valid: boolean;
  readonly epochs: number[];
}

export class EpochChecker {
  private readonly violations: Violations;
  private readonly options: EpochCheckerOptions;
  /** Number of rejections sent, by agent. */
  private readonly refusals = new Map<string, number>();
  private readonly toAgents: string;
  private readonly toMasters: string;
  /** Highest accepted epoch, by the agent's process name. */
  private readonly accepted = new Map<string, number>();
  /** Launch messages by attempt id. */
  private readonly launches = new Map<string, LaunchEpochs>();

  constructor(violations: Violations, options: EpochCheckerOptions) {
    this.violations = violations;
    this.options = options;
    const subjects = createSubjects(options.cluster);
    this.toAgents = subjects.toAgent('' as never);
    this.toMasters = subjects.toMaster('' as never);
  }

  /** Called for every message that a process sends. */
  sent(from: string, subject: string, payload: Uint8Array): void {
    if (!subject.startsWith(this.toMasters)) return;
    const message = decode(payload).value as unknown as AgentMessage;
    if (message.type === 'refused') this.refusals.set(from, this.countRefusals(from) + 1);
    if (message.type === 'epochAccepted')
      this.accepted.set(from, Math.max(this.accepted.get(from) ?? 0, message.epoch));
  }

  /** Called for every message that a process receives. */
  delivered(to: string, subject: string, payload: Uint8Array): void {
    if (!subject.startsWith(this.toAgents)) return;
    const whole = decode(payload).value as unknown as MasterMessage;
    if (whole.incarnation !== undefined && whole.incarnation !== this.options.getIncarnation?.(to))
      return;
    for (const message of splitMasterMessage(whole)) this.check(to, message);
  }

  private check(to: string, message: MasterMessage): void {
    if (message.epoch < (this.accepted.get(to) ?? 0)) this.expectRefusal(to, message);
    if (message.type !== 'launch') return;
    const { attemptId } = message;
    const known = this.launches.get(attemptId) ?? { valid: false, epochs: [] };
    this.launches.set(attemptId, known);
    known.epochs.push(message.epoch);
    if (message.epoch >= (this.accepted.get(to) ?? 0)) known.valid = true;
  }

  private expectRefusal(agent: string, message: MasterMessage): void {
    const run = this.options.getRun(agent);
    if (run === undefined) return;
    const before = this.countRefusals(agent);
    this.options.after(REFUSAL_MS, () => {
      if (this.options.getRun(agent) !== run || this.countRefusals(agent) > before) return;
      this.violations.report(
        'epoch-fencing',
        `${agent} did not reject ${message.type} of epoch ${message.epoch}, although it has accepted epoch ${this.accepted.get(agent)}`,
      );
    });
  }

  private countRefusals(agent: string): number {
    return this.refusals.get(agent) ?? 0;
  }

  started(process: VirtualProcess): void {
    const launch = this.launches.get(process.sandbox);
    if (launch === undefined || launch.valid) return;
    this.violations.report(
      'epoch-fencing',
      `${process.hostname} started ${process.sandbox}, which was launched only in epoch ${launch.epochs.join(', ')}; the agent had accepted epoch ${this.accepted.get(process.hostname)}`,
    );
  }
}
