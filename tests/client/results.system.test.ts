/** Reports, labels and trace context on a real cluster, with OpenTelemetry's own SDK. */
import { join } from 'node:path';
import { propagation, ROOT_CONTEXT, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import * as nats from 'nats';
import { afterAll, expect, test } from 'vitest';
import { type Client, connect, isFinal, type TaskEvent } from '#cli/client.ts';
import { createDirectory } from '#cli/testing/fake-sources.ts';
import type { TestCluster } from '../cluster/harness.ts';
import { useSharedCluster } from '../cluster/shared-cluster.ts';

let cluster: TestCluster;
let client: Client;
let plain: nats.NatsConnection;

useSharedCluster(async (shared) => {
  cluster = shared;
  client = await connect({ nats: cluster.natsUrl });
  plain = await nats.connect({ servers: cluster.natsUrl });
});
afterAll(() => Promise.all([client.close(), plain.close()]));

const order = { name: 'order', keepsReport: true, labels: { order: '17' } };

test('the submitter, the task and the consumer of its end form one trace', async () => {
  const exporter = new InMemorySpanExporter();
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  provider.register();
  const tracer = provider.getTracer('shop');
  const events = plain.subscribe('mz.task.events.*');
  await plain.flush();

  const submission = tracer.startSpan('submit');
  const carrier = { tracestate: 'shop=north' };
  propagation.inject(trace.setSpan(ROOT_CONTEXT, submission), carrier);
  const argv = [process.execPath, join(import.meta.dirname, 'traced-task.mjs')];
  const task = await client.submit({ ...order, argv }, carrier);
  submission.end();

  for await (const message of events) {
    if (!isFinal(message.json<TaskEvent>().state)) continue;
    const headers = Object.fromEntries(message.headers!);
    tracer.startSpan('receive', {}, propagation.extract(ROOT_CONTEXT, headers)).end();
    break;
  }
  // A consumer that comes later finds the context in the event's fields.
  for await (const end of client.events(task)) {
    expect(end).toMatchObject({ state: 'TASK_FINISHED', labels: order.labels });
    tracer.startSpan('catch up', {}, propagation.extract(ROOT_CONTEXT, end)).end();
  }

  await provider.forceFlush();
  const { traceId, spanId } = submission.spanContext();
  const spans = exporter
    .getFinishedSpans()
    .map((span) => [span.name, span.spanContext().traceId, span.parentSpanContext?.spanId]);
  expect(spans).toEqual([
    ['submit', traceId, undefined],
    ['receive', traceId, spanId],
    ['catch up', traceId, spanId],
  ]);
  const { report } = await client.wait(task);
  expect(JSON.parse(report!)).toEqual({ traceId, parentId: spanId, state: 'shop=north' });
}, 120_000);

const PARENT = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;

test.each([
  ['Traceparent', PARENT, `${PARENT} a=1,b=2\n`],
  ['traceparent', 'invalid', '\n'],
])(
  'the header %s: %s',
  async (name, value, expected) => {
    const headers = nats.headers();
    headers.set(name, value);
    for (const member of ['a=1', 'b=2']) headers.append('TraceState', member);
    const request = JSON.stringify({ ...order, command: 'echo $TRACEPARENT $TRACESTATE >report' });
    const reply = await plain.request('mz.task.submit', request, { headers, timeout: 60_000 });
    expect((await client.wait(reply.json<{ taskId: string }>())).report).toBe(expected);
  },
  120_000,
);

test('waitAll returns more reports than one reply holds, and marks those that are cut', async () => {
  const command = 'yes ä | head -c 40000 >report';
  const tasks = await Promise.all(
    Array.from({ length: 10 }, () => client.submit({ ...order, command })),
  );
  const expected = {
    report: `${'ä\n'.repeat(10_922)}ä`,
    reportTruncated: true,
    labels: order.labels,
  };
  expect(await client.waitAll(tasks)).toMatchObject(tasks.map(() => expected));
}, 120_000);

test('a task starts in a copy of a local directory, and can pass its source on', async () => {
  const directory = createDirectory({ 'hello.txt': 'hello' });
  const request = { name: 'sent', command: 'cat hello.txt' };
  const first = await client.submit({ ...request, source: directory }, { here: true });
  const uploaded = await client.upload(directory);
  expect(uploaded).toMatchObject({ files: 1, bytes: 5, sentBytes: 0 });
  const byId = await client.submit({ ...request, source: uploaded.id });
  const byTask = await client.submit({ ...request, sourceOf: { task: first.taskId } });
  for (const task of await client.waitAll([first, byId, byTask]))
    expect(await client.output(task)).toBe('hello');
});
