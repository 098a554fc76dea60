/** Checks the runs of the workflow (../../workload/calls/workflow.ts) against their steps and events. */
import type { CallRecords, RunInput, RunOutput } from '../../records/call-records.ts';
import type { StoredCall } from './segment-checker.ts';

/** `findCall` returns a step by its label. */
export function* validateRun(
  { id, node, input }: StoredCall,
  records: CallRecords,
  findCall: (label: string) => StoredCall | undefined,
): Generator<string> {
  const [step, compensation] = [(input as RunInput).step, (input as RunInput).compensation].map(
    ({ label }) => findCall(label),
  );
  if (node.state !== 'TASK_FINISHED') {
    if (!records.killed.has(id)) yield `ends as ${node.state}`;
    return;
  }
  const { counted, ticket } = node.attempt!.result as RunOutput;
  if (ticket !== undefined && ticket !== step?.node.attempt?.result)
    yield `has the result ${ticket}, which is not that of its step`;
  if (ticket === undefined && compensation === undefined) yield 'has skipped its compensation';
  if (new Set(counted).size < counted.length) yield `has counted an event twice: ${counted}`;
  for (const [key, { taskId, outcomes }] of records.events)
    if (taskId === id && outcomes.has(counted.includes(key) ? 'ignored' : 'taken'))
      yield `has counted [${counted}], but the sender of ${key} was told otherwise`;
}
