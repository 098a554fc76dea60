/** The form of a recorded exchange (README.md), and what can be read between its lines. */
import { z } from 'zod';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Json } from '../answer.ts';

const headers = z.record(z.string(), z.string());
const step = z.object({
  note: z.string().optional(),
  request: z.object({ method: z.string(), path: z.string(), headers, body: z.any().optional() }),
  answer: z.object({
    status: z.string().regex(/^\d{3}/),
    headers,
    body: z.any().optional(),
    one_record_per_chunk: z.boolean().optional(),
    closed_by_server: z.boolean().optional(),
    events: z.array(z.object({ after_seconds: z.number(), event: z.any() })).optional(),
  }),
});
const recording = z.object({ steps: z.array(step).min(1) });

export type Step = z.output<typeof step>;

/** Throws BAD_ARGUMENT for a text of another form, SyntaxError for one that is no JSON. */
export function readSteps(text: string): readonly Step[] {
  const result = recording.safeParse(JSON.parse(text));
  if (result.success) return result.data.steps;
  throw new MesozooError('BAD_ARGUMENT', `no recorded exchange:\n${z.prettifyError(result.error)}`);
}

/** Those of a kind such as `offer-id`, each once, in the order in which they stand there. */
export function placeholdersIn(value: unknown, kind: string): string[] {
  return [...new Set(JSON.stringify(value ?? '').match(new RegExp(`<${kind}(-\\d+)?>`, 'g')))];
}

/** With ids that stand for any. */
export function withoutIds(value: Json): Json {
  return JSON.parse(JSON.stringify(value).replace(/<\w+-id(-\d+)?>/g, '<any>'));
}

export function eventsOf({ answer }: Step, type: string): Json[] {
  return (answer.events ?? []).map(({ event }) => event).filter((event) => event.type === type);
}

/** For each agent's placeholder the N of its `slave(N)`; a number that is left where the recording does not tell. */
export function agentNumbers(steps: readonly Step[]): ReadonlyMap<string, number> {
  const numbers = new Map<string, number>();
  JSON.stringify(steps, (_, value: Json) => {
    const place = value?.url?.path ?? value?.pid ?? value?.request?.path ?? '';
    const number = /slave\((\d+)\)/.exec(place)?.[1];
    const [agent] = number === undefined ? [] : placeholdersIn(value, 'agent-id');
    if (agent !== undefined && !numbers.has(agent)) numbers.set(agent, Number(number));
    return value;
  });
  for (const agent of placeholdersIn(steps, 'agent-id')) {
    let number = 1;
    while ([...numbers.values()].includes(number)) number++;
    if (!numbers.has(agent)) numbers.set(agent, number);
  }
  return numbers;
}

/** The placeholder of the framework that this step subscribes, where the recording has one. */
export function frameworkOf(subscription: Step, steps: readonly Step[]): string | undefined {
  const streamId = subscription.answer.headers['Mesos-Stream-Id'];
  if (streamId === undefined) return undefined;
  const call = steps.find(({ request }) => Object.values(request.headers).includes(streamId));
  return placeholdersIn([subscription, call?.request], 'framework-id')[0];
}

/** Frameworks that the recorded master remembered from before the recording. */
export function strangersIn(steps: readonly Step[]): readonly string[] {
  const own = steps.map((each) => frameworkOf(each, steps));
  return placeholdersIn(steps, 'framework-id').filter((id) => !own.includes(id));
}
