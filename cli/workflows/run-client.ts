/** Implements the client's methods for runs. */

import { ignoreCodes } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseTraceContext } from '#protocol/tasks/trace-context.ts';
import type { WorkflowEvent } from '#protocol/workflows/transitions.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { Call, RequestScope } from '../calls/call-types.ts';
import { encodeArgument } from '../calls/encode-argument.ts';
import { listRuns, sendEvent } from './requests.ts';
import type {
  RunClient,
  RunOptions,
  SendOptions,
  StartOptions,
  WorkflowReference,
} from './run-types.ts';

export function createRunClient(write: RequestScope, read: RequestScope): RunClient {
  return {
    async start(
      workflow: WorkflowReference,
      id: string,
      input?: unknown,
      { signal, traceparent, tracestate, ...settings }: StartOptions = {},
    ): Promise<Call<never>> {
      const run = { workflow: toName(workflow), id };
      const request = { ...settings, ...run, input: copy(input, 'input', limits.runInputBytes) };
      const trace = parseTraceContext(traceparent, tracestate);
      return write(({ call }) => call('workflow.start', request, { trace }), signal);
    },
    async send(
      workflow: WorkflowReference,
      id: string,
      event: WorkflowEvent,
      { signal, ...settings }: SendOptions = {},
    ) {
      const run = { workflow: toName(workflow), id };
      const request = { ...settings, ...run, event: copy(event, 'event', limits.runEventBytes) };
      return (await write((connection) => sendEvent(connection, request), signal)).isTaken;
    },
    getRun(workflow: WorkflowReference, id: string, { signal, owner }: RunOptions = {}) {
      const request = { workflow: toName(workflow), id, owner };
      return read(({ call }) => call('workflow.get', request), signal) as Promise<never>;
    },
    listRuns(workflow, filter, { signal } = {}) {
      const call: Connection['call'] = (name, request) =>
        read((connection) => connection.call(name, request), signal);
      return listRuns({ call }, { ...filter, workflow: toName(workflow) });
    },
    async cancelRun(workflow, id, { signal, owner } = {}) {
      const request = { workflow: toName(workflow), id, owner };
      await write(({ call }) => call('workflow.cancel', request), signal).catch(
        ignoreCodes('TASK_ENDED'),
      );
    },
  };
}

function toName(workflow: WorkflowReference): string {
  return typeof workflow === 'string' ? workflow : workflow.name;
}

/** A repeated request must not see what the caller has changed meanwhile. */
function copy<Value>(value: Value, name: string, bytesMax: number): Value {
  const json = encodeArgument(value, name, bytesMax);
  return json === undefined ? value : JSON.parse(json);
}
