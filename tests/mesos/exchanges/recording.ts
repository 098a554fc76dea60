/** The file format of a recorded exchange (see README.md), and facts inferred from a recording. */
import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Json } from '../http-response.ts';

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

/** Throws BAD_ARGUMENT if the text does not match the schema, and SyntaxError if it is not JSON. */
export function readSteps(text: string): readonly Step[] {
  const result = recording.safeParse(JSON.parse(text));
  if (result.success) return result.data.steps;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `not a valid recording:\n${z.prettifyError(result.error)}`,
  );
}

/** Returns the distinct placeholders of one kind, such as `offer-id`, in order of appearance. */
export function findPlaceholders(value: unknown, kind: string): string[] {
  return [...new Set(JSON.stringify(value ?? '').match(new RegExp(`<${kind}(-\\d+)?>`, 'g')))];
}

/** Replaces ID placeholders with a wildcard. */
export function withoutIds(value: Json): Json {
  return JSON.parse(JSON.stringify(value).replace(/<\w+-id(-\d+)?>/g, '<any>'));
}

export function getEvents({ answer }: Step, type: string): Json[] {
  return (answer.events ?? []).map(({ event }) => event).filter((event) => event.type === type);
}

/**
 * Maps each agent placeholder to the N of its `slave(N)`, or to an unused number if the recording
 * does not show it.
 */
export function inferAgentNumbers(steps: readonly Step[]): ReadonlyMap<string, number> {
  const numbers = new Map<string, number>();
  JSON.stringify(steps, (_, value: Json) => {
    const location = value?.url?.path ?? value?.pid ?? value?.request?.path ?? '';
    const number = /slave\((\d+)\)/.exec(location)?.[1];
    const [agent] = number === undefined ? [] : findPlaceholders(value, 'agent-id');
    if (agent !== undefined && !numbers.has(agent)) numbers.set(agent, Number(number));
    return value;
  });
  for (const agent of findPlaceholders(steps, 'agent-id')) {
    let number = 1;
    while ([...numbers.values()].includes(number)) number++;
    if (!numbers.has(agent)) numbers.set(agent, number);
  }
  return numbers;
}

/** Returns the placeholder of the framework that this step subscribes, if the recording has one. */
export function findFramework(subscription: Step, steps: readonly Step[]): string | undefined {
  const streamId = subscription.answer.headers['Mesos-Stream-Id'];
  if (streamId === undefined) return undefined;
  const call = steps.find(({ request }) => Object.values(request.headers).includes(streamId));
  return findPlaceholders([subscription, call?.request], 'framework-id')[0];
}

/** Returns the frameworks that the recorded master knew before the recording began. */
export function findUnknownFrameworks(steps: readonly Step[]): readonly string[] {
  const subscribed = steps.map((each) => findFramework(each, steps));
  return findPlaceholders(steps, 'framework-id').filter((id) => !subscribed.includes(id));
}
