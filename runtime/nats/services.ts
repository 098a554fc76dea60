/**
 * Registers endpoints as NATS services (ADR-32), and answers `$SRV.PING`, `INFO` and `STATS`.
 *
 * The service API of the `nats` package does not fit. It cannot remove a single endpoint, which a
 * deposed leader must do, and it counts a request as answered when the handler returns, whereas
 * actors reply later. Here the processing time runs until the reply is published, and error replies
 * count as errors.
 */
import type { z } from 'zod';
import type { Delivery, Endpoint } from '#actors/ports/actor.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { isReplySubject, type ServiceName, services } from '#protocol/nats/subjects.ts';

/**
 * Limit on requests that are timed concurrently. Beyond it, the oldest are counted but not timed.
 */
const OPEN_REQUESTS_MAX = 20_000;
const INVALID_NAME = /[^A-Za-z0-9_-]/;

export interface ServiceHost {
  subscribe(subject: string, handler: (delivery: Delivery) => void): { unsubscribe(): void };
  publish(subject: string, payload: Uint8Array): void;
  nowMs(): number;
  newId(): string;
  readonly version: string;
  readonly replyPrefixes?: readonly string[] | undefined;
  /** Included in the metadata of every service; identifies the process. */
  readonly metadata: Readonly<Record<string, string>>;
}

interface OpenEndpoint {
  readonly endpoint: Endpoint;
  requests: number;
  errors: number;
  lastError: string;
  processingNanoseconds: number;
}

interface Service {
  readonly name: ServiceName;
  readonly id: string;
  readonly started: string;
  readonly endpoints: Set<OpenEndpoint>;
  readonly subscriptions: { unsubscribe(): void }[];
}

const textEncoder = new TextEncoder();

export class ServiceRegistry {
  private readonly host: ServiceHost;
  private readonly services = new Map<string, Service>();
  /** Keyed by reply subject. */
  private readonly openRequests = new BoundedMap<
    string,
    { readonly endpoint: OpenEndpoint; readonly startedMs: number }
  >(OPEN_REQUESTS_MAX);

  constructor(host: ServiceHost) {
    this.host = host;
  }

  add(endpoint: Endpoint): { received(reply: string | undefined): void; remove(): void } {
    if (INVALID_NAME.test(endpoint.name))
      throw new TypeError(`invalid NATS endpoint name: ${endpoint.name}`);
    const service = this.services.get(endpoint.service) ?? this.open(endpoint.service);
    const open: OpenEndpoint = {
      endpoint,
      requests: 0,
      errors: 0,
      lastError: '',
      processingNanoseconds: 0,
    };
    service.endpoints.add(open);
    return {
      received: (reply) => this.received(open, reply),
      remove: () => {
        // A subscription that is drained and then unsubscribed removes its endpoint twice.
        if (!service.endpoints.delete(open)) return;
        if (service.endpoints.size === 0) this.close(service);
      },
    };
  }

  /** Must be called for every published message, so that replies are matched to their requests. */
  onPublish(subject: string, error: string | undefined): void {
    if (this.openRequests.size === 0) return;
    const request = this.openRequests.get(subject);
    if (request === undefined) return;
    this.openRequests.delete(subject);
    const { endpoint, startedMs } = request;
    endpoint.processingNanoseconds += Math.round((this.host.nowMs() - startedMs) * 1e6);
    if (error !== undefined) {
      endpoint.errors += 1;
      endpoint.lastError = error;
    }
  }

  private received(endpoint: OpenEndpoint, reply: string | undefined): void {
    endpoint.requests += 1;
    if (reply === undefined) return;
    this.openRequests.set(reply, { endpoint, startedMs: this.host.nowMs() });
  }

  private open(name: ServiceName): Service {
    const service: Service = {
      name,
      id: this.host.newId(),
      started: new Date().toISOString(),
      endpoints: new Set(),
      subscriptions: [],
    };
    const verbs: readonly [string, () => object][] = [
      ['PING', () => this.identity(service, 'ping')],
      ['INFO', () => this.info(service)],
      ['STATS', () => this.stats(service)],
    ];
    for (const [verb, buildReply] of verbs)
      for (const subject of [
        `$SRV.${verb}`,
        `$SRV.${verb}.${name}`,
        `$SRV.${verb}.${name}.${service.id}`,
      ])
        service.subscriptions.push(
          this.host.subscribe(subject, ({ reply }) => {
            if (reply !== undefined && isReplySubject(reply, this.host.replyPrefixes))
              this.host.publish(reply, textEncoder.encode(JSON.stringify(buildReply())));
          }),
        );
    this.services.set(name, service);
    return service;
  }

  private close(service: Service): void {
    this.services.delete(service.name);
    for (const subscription of service.subscriptions) subscription.unsubscribe();
  }

  private identity(service: Service, type: 'ping' | 'info' | 'stats'): object {
    return {
      type: `io.nats.micro.v1.${type}_response`,
      name: service.name,
      id: service.id,
      version: this.host.version,
      metadata: this.host.metadata,
    };
  }

  private info(service: Service): object {
    const endpoints = [...service.endpoints].map(({ endpoint }) => ({
      name: endpoint.name,
      subject: endpoint.subject,
      queue_group: endpoint.queue,
      metadata: buildMetadata(endpoint),
    }));
    return { ...this.identity(service, 'info'), description: services[service.name], endpoints };
  }

  private stats(service: Service): object {
    const endpoints = [...service.endpoints].map((open) => ({
      name: open.endpoint.name,
      subject: open.endpoint.subject,
      queue_group: open.endpoint.queue,
      num_requests: open.requests,
      num_errors: open.errors,
      last_error: open.lastError,
      processing_time: open.processingNanoseconds,
      average_processing_time:
        open.requests === 0 ? 0 : Math.round(open.processingNanoseconds / open.requests),
    }));
    return { ...this.identity(service, 'stats'), started: service.started, endpoints };
  }
}

/**
 * ADR-32 lets a service choose its metadata, a map of strings. Ours has the description and the
 * request's JSON Schema.
 */
function buildMetadata({ description, schema }: Endpoint): Record<string, string> {
  return {
    ...(description !== undefined && { description }),
    ...(schema !== undefined && { request_schema: getRequestSchema(schema) }),
  };
}

/** Filled lazily, because a conversion takes about a millisecond. */
const requestSchemas = new WeakMap<z.ZodType, string>();

function getRequestSchema(schema: z.ZodType): string {
  const cached = requestSchemas.get(schema);
  if (cached !== undefined) return cached;
  const json = JSON.stringify(
    schema.toJSONSchema({
      io: 'input',
      unrepresentable: 'any',
      override: ({ zodSchema, jsonSchema }) => {
        if (zodSchema._zod.def.type === 'custom') jsonSchema.description = 'bytes, in MessagePack';
      },
    }),
  );
  requestSchemas.set(schema, json);
  return json;
}
