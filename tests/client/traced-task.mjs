/** A task that continues the trace in its environment, and returns its span as its report. */
import { writeFileSync } from 'node:fs';
import { propagation, ROOT_CONTEXT, trace } from '@opentelemetry/api';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';

new NodeTracerProvider().register();
const { TRACEPARENT: traceparent, TRACESTATE: tracestate, MESOZOO_SANDBOX } = process.env;
const parent = propagation.extract(ROOT_CONTEXT, { traceparent, tracestate });
const span = trace.getTracer('task').startSpan('work', {}, parent);
span.end();
const { traceId, traceState } = span.spanContext();
const report = {
  traceId,
  parentId: span.parentSpanContext?.spanId,
  state: traceState?.serialize(),
};
writeFileSync(`${MESOZOO_SANDBOX}/report`, JSON.stringify(report));
