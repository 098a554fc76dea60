/** What the workers run. The API imports these definitions too, for their names and types. */
import { defineFunction, RetryAfterError } from 'mesozoo/client';
import type { Model } from './model.ts';

let model: Promise<Model> | undefined;

export const ingest = defineFunction({
  name: 'ingest',
  retry: { attempts: 4, backoffFactor: 2 },
  timeoutSeconds: 60,
  throttle: { by: 'customer', atOnce: 2 },
  async run({ text }: { customer: string; text: string }) {
    // Once in each worker, and never in the API.
    model ??= import('./model.ts').then(({ loadModel }) => loadModel());
    return { vector: (await model).embed(text) };
  },
});

export const notify = defineFunction({
  name: 'notify',
  retry: { attempts: 10, backoffFactor: 2 },
  timeoutSeconds: 30,
  throttle: { perSecond: 5 },
  async run(event: { type: string; id?: string }, { signal, taskId }) {
    const response = await fetch(process.env.WEBHOOK_URL!, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', 'Idempotency-Key': taskId },
      body: JSON.stringify(event),
      signal,
    });
    await response.body?.cancel();
    if (response.ok) return;
    const message = `the webhook has answered ${response.status}`;
    // The header has either seconds or a date.
    const after = response.headers.get('Retry-After') ?? '';
    const seconds = /^\d+$/.test(after) ? Number(after) : (Date.parse(after) - Date.now()) / 1000;
    throw seconds > 0 ? new RetryAfterError(message, { seconds }) : new Error(message);
  },
});
