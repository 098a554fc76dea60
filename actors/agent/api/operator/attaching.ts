/** What the calls about a container's streams share. */
import type { TerminalSize } from '../../../../protocol/agents/attachment.ts';
import type { Mesos } from '../../../../protocol/mesos/messages.ts';
import { windowSize } from '../../../../protocol/tasks/spec/task-info.ts';
import type { HttpAnswer } from '../../../ports/actor.ts';
import { textAnswer } from '../../../shared/http/answers.ts';
import type { Console } from '../../exec/consoles/console.ts';
import { nameOf } from '../../exec/consoles/consoles.ts';
import type { AgentContext } from '../contract.ts';

/** Mesos' command line compares this text. */
const NO_STREAMS = 'I/O switchboard server was disabled for this container';

/** A session, or what has a terminal; else the refusal. */
export function attachable(
  { consoles, audit }: AgentContext,
  id: Mesos<'ContainerID'>,
): Console | HttpAnswer {
  const console = consoles.find(id);
  if (console === undefined) return notFound(id);
  if (console.streams === 'none') return textAnswer(500, NO_STREAMS);
  audit('ATTACH_CONTAINER', id);
  return console;
}

export function notFound(id: Mesos<'ContainerID'>): HttpAnswer {
  return textAnswer(404, `Container ${nameOf(id)} cannot be found`);
}

/** Undefined for one that no terminal has: Mesos' command line begins with 0 by 0. */
export function sizeOf({ window_size }: Mesos<'TTYInfo'>): TerminalSize | undefined {
  return windowSize.safeParse(window_size).data;
}
