/** The parts through which people look at attempts and into them, by whichever door they come. */
import { findAttempt } from '../../../protocol/frameworks/latest-attempt.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { AgentPorts } from '../agent.ts';
import type { Attempts } from '../attempts/attempts.ts';
import { Chronicle } from '../attempts/chronicle.ts';
import type { StatusUpdates } from '../attempts/status-updates.ts';
import type { Sandboxes } from '../resources/sandboxes.ts';
import { Attachments } from './attachments.ts';
import { Consoles } from './consoles/consoles.ts';
import { Execs } from './execs.ts';
import { Output } from './output.ts';
import { Visits } from './visits.ts';

export interface Access {
  readonly output: Output;
  readonly attachments: Attachments;
  readonly execs: Execs;
  readonly chronicle: Chronicle;
  readonly consoles: Consoles;
  readonly visits: Visits;
}

interface AccessDeps extends AgentPorts {
  readonly cluster: string;
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly attempts: Attempts;
  readonly updates: StatusUpdates;
  readonly sandboxes: Sandboxes;
  readonly followIntervalMs: number;
  readonly ownAccount: string | undefined;
}

export function openAccess(deps: AccessDeps): Access {
  const { attempts, updates, sandboxes } = deps;
  const output = new Output({
    ...deps,
    rotation: deps.files?.rotation,
    wanted: (attemptId) => sandboxes.wanted(attemptId),
    find: (asked) => findAttempt(asked, keptAttempts(deps)),
    knows: (attemptId) => attempts.has(attemptId),
    isLive: (attemptId) => attempts.isLive(attemptId),
  });
  const visits = new Visits(deps);
  const attachments = new Attachments({ ...deps, output, visits });
  const execs = new Execs({ ...deps, visits });
  const chronicle = new Chronicle(attempts, updates);
  const consoles = new Consoles({ ...deps, output, execs, chronicle });
  return { output, attachments, execs, chronicle, consoles, visits };
}

/** Of which there may be output. */
function* keptAttempts({ sandboxes, attempts }: AccessDeps): Generator<string> {
  yield* sandboxes.names();
  yield* attempts.ids();
}
