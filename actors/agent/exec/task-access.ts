/**
 * Wires the components through which users read from and interact with attempts, over NATS or HTTP.
 */
import { findAttempt } from '#protocol/frameworks/latest-attempt.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { AttemptHistory } from '../attempts/attempt-history.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { AgentPorts } from '../model/ports.ts';
import type { SandboxGarbageCollector } from '../resources/sandbox-gc.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import { AttachManager } from './attach-manager.ts';
import { ConsoleRegistry } from './console-registry.ts';
import { ExecManager } from './exec-manager.ts';
import { ExecSessions } from './exec-sessions.ts';
import { OutputStreamer } from './output-streamer.ts';

export interface TaskAccess {
  readonly output: OutputStreamer;
  readonly attachments: AttachManager;
  readonly execs: ExecManager;
  readonly history: AttemptHistory;
  readonly consoles: ConsoleRegistry;
  readonly execSessions: ExecSessions;
}

interface TaskAccessDeps extends AgentPorts {
  readonly cluster: string;
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly attempts: AttemptManager;
  readonly updates: StatusUpdateManager;
  readonly sandboxes: SandboxGarbageCollector;
  readonly followIntervalMs: number;
  readonly ownAccount: string | undefined;
}

export function createTaskAccess(deps: TaskAccessDeps): TaskAccess {
  const { attempts, updates, sandboxes } = deps;
  const output = new OutputStreamer({
    ...deps,
    onRead: (attemptId) => sandboxes.markRead(attemptId),
    find: (requested) => findAttempt(requested, keptAttempts(deps)),
    knows: (attemptId) => attempts.has(attemptId),
    isLive: (attemptId) => attempts.isLive(attemptId),
  });
  const execSessions = new ExecSessions(deps);
  const attachments = new AttachManager({ ...deps, output, execSessions });
  const execs = new ExecManager({ ...deps, execSessions });
  const history = new AttemptHistory(attempts, updates);
  const consoles = new ConsoleRegistry({ ...deps, output, execs, history });
  return { output, attachments, execs, history, consoles, execSessions };
}

/** Yields the attempts that may have output. */
function* keptAttempts({ sandboxes, attempts }: TaskAccessDeps): Generator<string> {
  yield* sandboxes.names();
  yield* attempts.ids();
}
