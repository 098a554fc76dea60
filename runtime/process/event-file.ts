/**
 * Keeps the recent events of a coord, master or supervisor in `events.json`, and serves them on
 * `mz.server.events`. They only inform people, so no failure of the file stops the process.
 */
import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import type { Clock, Logger, Subscription, Transport } from '#actors/ports/actor.ts';
import type { EventLog, NewEvent } from '#actors/ports/event-log.ts';
import {
  isServerEvent,
  type ServerEvent,
  type ServerReport,
} from '#protocol/cluster/server-events.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { handleProcessRequest } from '../basics/process-requests.ts';

export interface EventFileOptions {
  /** Without one, the events are kept only in memory. */
  readonly directory: string | undefined;
  readonly server: string;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly log: Logger;
}

const request = z.object({});

export class EventFile implements EventLog {
  private readonly options: EventFileOptions;
  private readonly path: string | undefined;
  private events: readonly ServerEvent[];
  private savedEvents: readonly ServerEvent[];
  private writing = Promise.resolve();
  private isStopping = false;

  constructor(options: EventFileOptions) {
    this.options = options;
    this.path = options.directory && join(options.directory, 'events.json');
    this.events = this.path === undefined ? [] : readEvents(this.path);
    this.savedEvents = this.events;
  }

  record(event: NewEvent): void {
    this.add(event);
  }

  begin(event: NewEvent): () => void {
    if (this.isStopping) return () => undefined;
    const begun = this.add({ ...event, isOngoing: true });
    return () => {
      const { isOngoing: _, ...rest } = begun;
      const ended = { ...rest, lastedMs: Math.max(0, this.options.clock.wallMs() - begun.atMs) };
      this.update(this.events.map((each) => (each === begun ? ended : each)));
    };
  }

  /** Records each period in which the transport has no connection. */
  watchConnection(transport: Transport): void {
    let end: (() => void) | undefined;
    transport.onConnection((isConnected) => {
      if (isConnected) end?.();
      end = isConnected ? undefined : (end ?? this.begin({ kind: 'disconnected' }));
    });
  }

  serve(
    transport: Transport,
    cluster: string,
    describe: () => Omit<ServerReport, 'server' | 'events'>,
  ): Subscription {
    const { server, log } = this.options;
    const report = (): ServerReport => ({ ...describe(), server, events: this.events });
    return transport.subscribe(createSubjects(cluster).serverEvents(), (delivery) =>
      handleProcessRequest(delivery, { transport, log }, request, report),
    );
  }

  /** Begins no more periods: losing its leader or its connection is part of a server's stop. */
  onStopping(): void {
    this.isStopping = true;
  }

  /** Resolves when the events so far are written, or their write has failed. */
  flush(): Promise<void> {
    return this.writing;
  }

  private add(fields: NewEvent & { readonly isOngoing?: true }): ServerEvent {
    const { server, clock } = this.options;
    const event = { server, atMs: clock.wallMs(), ...fields };
    const events = [...this.events, event];
    if (events.length > limits.serverEvents) {
      // A crash loop then displaces its own events, and not the outage of last night.
      const groups = Map.groupBy(events, ({ kind, server }) => `${kind} ${server}`);
      const largest = groups.values().reduce((a, b) => (b.length > a.length ? b : a));
      events.splice(events.indexOf(largest[0]!), 1);
    }
    this.update(events);
    return event;
  }

  private update(events: readonly ServerEvent[]): void {
    this.events = events;
    this.writing = this.writing.then(() => this.save());
  }

  /** After a failure, the next event tries again. */
  private async save(): Promise<void> {
    const { path, events } = this;
    if (path === undefined || events === this.savedEvents) return;
    this.savedEvents = events;
    try {
      await writeFile(`${path}.new`, JSON.stringify(events), { flush: true, mode: 0o600 });
      await rename(`${path}.new`, path);
    } catch (error) {
      this.options.log.warn('cannot store the recent events', { path, error });
    }
  }
}

function readEvents(path: string): ServerEvent[] {
  try {
    return (JSON.parse(readFileSync(path, 'utf8')) as unknown[])
      .filter((event): event is ServerEvent => isServerEvent(event))
      .slice(-limits.serverEvents)
      .map(({ isOngoing: _, ...event }) => event);
  } catch {
    // This is the first start, or the file is damaged.
    return [];
  }
}
