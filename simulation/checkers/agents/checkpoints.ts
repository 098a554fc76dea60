/**
 * Checks that an agent acts only on what a power loss would leave on its disk. Such a fault rarely
 * falls between an action and its sync, so the checker reads the disk at each action instead.
 */

import { readFrames } from '#actors/agent/checkpoint/frames.ts';
import { decodeRecord, type JournalRecord, replay } from '#actors/agent/checkpoint/records.ts';
import { createCipher } from '#actors/testing/cipher.ts';
import type { AgentMessage, MasterMessage, StatusUpdate } from '#protocol/agents/messages.ts';
import { decode } from '#protocol/core/codec.ts';
import type { SeededRandom } from '../../core/random.ts';
import { SYSTEM_DIGEST } from '../../core/secret.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { World } from '../../world/world.ts';
import { listCompactionLosses } from './compaction.ts';
import { StopChecker } from './stops.ts';

const JOURNAL_FILE = 'attempts.journal';
const IDENTITY_FILE = 'agent';
const cipher = createCipher(SYSTEM_DIGEST);

export class CheckpointChecker {
  private readonly world: World;
  private readonly agent: AgentNode;
  private readonly random: SeededRandom;
  private readonly stops: StopChecker;
  /** The part of the journal that `durable` describes. */
  private parsed: Uint8Array = new Uint8Array();
  /** The results of `describeRecord`. */
  private readonly durable = new Set<string>();
  /** The attempts that a user has signalled, which needs no record. */
  private readonly signalled = new Set<string>();
  private checkedRun = 0;

  constructor(world: World, agent: AgentNode) {
    this.world = world;
    this.agent = agent;
    this.random = world.random.fork(`torn writes ${agent.name}`);
    this.stops = new StopChecker(world, agent);
    // This event precedes each change of the disk, so the checker sees every version of the journal.
    world.events.listen((node, event) => {
      if (node === agent.name && event === 'disk synced') this.readJournal();
    });
    agent.process.onTurnEnd(() => this.checkRecovery());
    agent.taskProcesses.observer = {
      onLaunch: (attemptId) => this.expectDurable(`launch ${attemptId}`, 'starts a process'),
      onSignal: (attemptId, signal) => {
        this.readJournal();
        this.stops.onSignal(attemptId, signal);
        const isStop = signal === 'SIGKILL' || signal === 'SIGTERM';
        // A note outlasts the agent's process, and a power loss ends the task too.
        const isNoted = agent.taskProcesses.stopNotes.has(attemptId);
        if (isStop && !isNoted && !this.signalled.has(attemptId))
          this.expectDurable(`stopping ${attemptId}`, `sends ${signal}`);
      },
    };
  }

  onReceived(message: MasterMessage): void {
    if (message.type === 'signal') this.signalled.add(message.attemptId);
  }

  onSent(message: AgentMessage): void {
    for (const update of listUpdates(message))
      this.expectDurable(describeRecord({ kind: 'update', update }), 'reports a status');
    if (message.type !== 'epochAccepted') return;
    const [identity] = readFrames(this.agent.disk!.readDurable(IDENTITY_FILE)).payloads;
    if (identity === undefined || Number(decode(identity).value.epoch) < message.epoch)
      this.report(`accepts epoch ${message.epoch} before it is durable`);
  }

  private checkRecovery(): void {
    const { process, disk } = this.agent;
    if (this.checkedRun === process.runs) return;
    this.readJournal();
    this.checkedRun = process.runs;
    const durable = disk!.readDurable(JOURNAL_FILE);
    if (durable.length > 0 && Buffer.compare(durable, disk!.read(JOURNAL_FILE)) !== 0)
      this.report('has recovered from records that are only in the page cache');
  }

  private expectDurable(record: string, action: string): void {
    this.readJournal();
    if (!this.durable.has(record)) this.report(`${action} without the durable record "${record}"`);
  }

  private readJournal(): void {
    const content = this.agent.disk!.readDurable(JOURNAL_FILE);
    const isCompacted = Buffer.compare(this.parsed, content.subarray(0, this.parsed.length)) !== 0;
    if (isCompacted) {
      this.checkCompaction(content);
      this.durable.clear();
    }
    const added = content.subarray(isCompacted ? 0 : this.parsed.length);
    this.parsed = content;
    const { payloads } = readFrames(added);
    for (const record of decodeRecords(payloads)) {
      this.durable.add(describeRecord(record));
      this.stops.onDurable(record);
    }
    if (payloads.length > 0) this.checkTornWrite(added, payloads);
  }

  private checkCompaction(compacted: Uint8Array): void {
    const { isAlive, runs } = this.agent.process;
    // A crash may complete several writes at once.
    if (!isAlive || runs !== this.checkedRun) return;
    const recover = (journal: Uint8Array) => replay(decodeRecords(readFrames(journal).payloads));
    for (const loss of listCompactionLosses(recover(this.parsed), recover(compacted)))
      this.report(`loses ${loss} when it compacts its journal`);
  }

  /** A power loss during this write must have left some of its first records, and no other. */
  private checkTornWrite(written: Uint8Array, payloads: readonly Uint8Array[]): void {
    const { random } = this;
    // Log-uniform, so that the short header is torn as often as the payload.
    const intactBytes = Math.floor(written.length ** random.next());
    const torn = written.slice(0, random.integer(intactBytes, written.length));
    torn.fill(random.pick([0, random.below(256)]), intactBytes);
    const isPrefix = readFrames(torn).payloads.every(
      (payload, index) =>
        index < payloads.length && Buffer.compare(payload, payloads[index]!) === 0,
    );
    if (!isPrefix)
      this.report(`would read a false record from a write that is torn at byte ${intactBytes}`);
  }

  private report(finding: string): void {
    this.world.violations.report('agent-checkpoints', `${this.agent.name} ${finding}`);
  }
}

function decodeRecords(payloads: readonly Uint8Array[]): JournalRecord[] {
  return payloads
    .flatMap((payload) => decodeRecord(payload) ?? [])
    .map((one) => cipher.decrypt(one));
}

export function listUpdates(message: AgentMessage): readonly StatusUpdate[] {
  if (message.type === 'status') return [message.update];
  if (message.type !== 'register') return [];
  return message.attempts.flatMap(({ unacknowledged }) => unacknowledged);
}

function describeRecord(record: JournalRecord): string {
  switch (record.kind) {
    case 'launch':
      return `launch ${record.task.attemptId}`;
    case 'similar':
      return `launch ${record.attemptId}`;
    case 'update':
      return `update ${record.update.attemptId} ${record.update.number} ${record.update.state}`;
    case 'forgotten':
      return record.kind;
    default:
      return `${record.kind} ${record.attemptId}`;
  }
}
