/** Helpers for the calls that attach to a container's streams. */

import type { HttpResponse } from '#actors/ports/actor.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { windowSize } from '#protocol/tasks/spec/task-info.ts';
import type { Console } from '../../exec/console.ts';
import { formatContainerId } from '../../exec/console-registry.ts';
import type { AgentContext } from '../context/context.ts';

/** Mesos' command line compares this text. */
const NO_STREAMS = 'I/O switchboard server was disabled for this container';

/**
 * Returns the console of a session or of a container with a terminal, or else the error response.
 */
export function findAttachable(
  { consoles, audit }: AgentContext,
  id: Mesos<'ContainerID'>,
): Console | HttpResponse {
  const console = consoles.find(id);
  if (console === undefined) return notFound(id);
  if (console.streams === 'none') return textResponse(500, NO_STREAMS);
  audit('ATTACH_CONTAINER', id);
  return console;
}

export function notFound(id: Mesos<'ContainerID'>): HttpResponse {
  return textResponse(404, `Container ${formatContainerId(id)} cannot be found`);
}

/** Returns undefined for an invalid size. Mesos' command line starts with 0 by 0. */
export function parseTerminalSize({ window_size }: Mesos<'TTYInfo'>): TerminalSize | undefined {
  return windowSize.safeParse(window_size).data;
}
