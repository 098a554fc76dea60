/**
 * Compares a recorded event stream with ours. Events are compared in partitions, because their
 * order is deterministic only within one: the updates of a task, the offers of an agent, or the
 * other events of one type.
 */
import type { Json, TestResponse } from '../http-response.ts';
import type { Comparison } from './compare.ts';
import { findFramework, findPlaceholders, getEvents, type Step, withoutIds } from './recording.ts';

/** How much earlier or later than the recorded one a heartbeat may arrive. */
const HEARTBEAT_SLACK_MS = 2000;

interface RecordedOffer {
  readonly id: string;
  /** The agent's placeholder, if the recording shows it. */
  readonly agent: string | undefined;
  /** Possible contents of the offer. There are several if the recording abbreviates it. */
  readonly candidates: readonly Json[];
}

export class StreamComparison {
  readonly step: Step;
  readonly answer: TestResponse;
  /** The framework's placeholder. */
  readonly framework: string | undefined;
  private readonly steps: readonly Step[];
  private readonly comparison: Comparison;
  private readonly offers: readonly RecordedOffer[];
  private readonly acknowledged = new Set<string>();

  constructor(step: Step, steps: readonly Step[], answer: TestResponse, comparison: Comparison) {
    this.step = step;
    this.steps = steps;
    this.answer = answer;
    this.comparison = comparison;
    this.framework = findFramework(step, steps);
    this.offers = getEvents(step, 'OFFERS').flatMap(({ offers }) => this.parseOffers(offers));
  }

  /** The ID in our cluster, once the framework has subscribed. */
  get frameworkId(): string | undefined {
    return this.answer.events('SUBSCRIBED')[0]?.subscribed.framework_id?.value;
  }

  /** Time until the last recorded event. */
  get durationMs(): number {
    return (this.step.answer.events?.at(-1)?.after_seconds ?? 0) * 1000;
  }

  /** True once every recorded event has a counterpart in our stream. */
  get isComplete(): boolean {
    return (
      this.partitions().every(({ recorded, ours }) => ours.length >= recorded.length) &&
      !this.ourOffers().includes(undefined) &&
      this.missedHeartbeats().length === 0
    );
  }

  /** Binds the framework and offer placeholders to the IDs received so far. */
  bindPlaceholders(): void {
    const { values } = this.comparison;
    if (this.framework && this.frameworkId && !values.has(this.framework))
      values.set(this.framework, this.frameworkId);
    for (const [index, offer] of this.ourOffers().entries())
      if (offer !== undefined) values.set(this.offers[index]!.id, offer.id.value);
  }

  /** Returns the UUID of the oldest unacknowledged update of the call's task or operation. */
  unacknowledged(call: Json): string | undefined {
    return findUuids(this.answer.events(), call).find((uuid) => !this.acknowledged.has(uuid));
  }

  acknowledge(uuid: string): void {
    this.acknowledged.add(uuid);
  }

  /** Whether Mesos sent an update that this call could acknowledge. */
  hadUpdateFor(call: Json): boolean {
    return findUuids(this.recorded(), call).length > 0;
  }

  differences(): string[] {
    const { comparison, answer, step } = this;
    this.bindPlaceholders();
    const isChunked = answer.chunks.every(({ bytes }) => isOneRecord(Buffer.from(bytes)));
    const extraHeartbeats = answer.events('HEARTBEAT').length - getEvents(step, 'HEARTBEAT').length;
    return [
      ...comparison.compare('first event', this.recorded()[0]?.type, answer.events()[0]?.type),
      ...(step.answer.one_record_per_chunk && !isChunked ? ['chunks: not one record each'] : []),
      ...this.missedHeartbeats().map((seconds) => `HEARTBEAT: missing after ${seconds} s`),
      ...(extraHeartbeats > 0 ? [`HEARTBEAT: surplus ${extraHeartbeats}`] : []),
      ...this.offerDifferences(),
      ...this.partitions().flatMap(({ name, recorded, ours }) =>
        name === 'RESCIND'
          ? comparison.compare('events', recorded, ours)
          : (recorded.length > ours.length ? recorded : ours).flatMap((_, index) =>
              comparison.compare(`${name}[${index}]`, this.expand(recorded[index]), ours[index]),
            ),
      ),
    ];
  }

  private recorded(): Json[] {
    return this.step.answer.events!.map(({ event }) => event);
  }

  private partitions() {
    const [recorded, ours] = [this.recorded(), this.answer.events()];
    return [...new Set([...recorded, ...ours].map(getPartition))]
      .filter((name) => name !== 'OFFERS' && name !== 'HEARTBEAT')
      .map((name) => {
        const isIn = (event: Json) => getPartition(event) === name;
        return { name, recorded: recorded.filter(isIn), ours: ours.filter(isIn) };
      });
  }

  /** Expands a SUBSCRIBED event that the recording abbreviates to "as before". */
  private expand(event: Json): Json {
    if (typeof event?.subscribed !== 'string') return event;
    const all = this.steps.flatMap((step) => getEvents(step, 'SUBSCRIBED'));
    return withoutIds(all.find(({ subscribed }) => subscribed.framework_id) ?? event);
  }

  private missedHeartbeats(): number[] {
    const ours = this.answer.records.filter(({ event }) => event.type === 'HEARTBEAT');
    return this.step.answer
      .events!.filter(({ event }) => event.type === 'HEARTBEAT')
      .map(({ after_seconds }) => after_seconds)
      .filter((at) =>
        ours.every(({ afterMs }) => Math.abs(afterMs - at * 1000) > HEARTBEAT_SLACK_MS),
      );
  }

  private parseOffers(offers: Json): RecordedOffer[] {
    if (typeof offers !== 'string')
      return offers.offers.map((offer: Json) => ({
        id: offer.id.value,
        agent: offer.agent_id.value,
        candidates: [offer],
      }));
    const all = this.steps.flatMap((step) => getEvents(step, 'OFFERS'));
    const before = all.slice(
      0,
      all.findIndex((event) => event.offers === offers),
    );
    const candidates = withoutIds(before.flatMap((event) => event.offers.offers ?? []));
    return findPlaceholders(offers, 'offer-id')
      .map((id) => {
        const use = this.steps.find(
          ({ request }) => findPlaceholders(request, 'offer-id')[0] === id,
        );
        return { id, agent: findPlaceholders(use?.request, 'agent-id')[0], candidates };
      })
      .sort((a, b) => Number(a.agent === undefined) - Number(b.agent === undefined));
  }

  private allOurOffers(): Json[] {
    return this.answer.events('OFFERS').flatMap(({ offers }) => offers.offers ?? []);
  }

  /** Returns, for each recorded offer, our next offer for the same agent, if it has arrived. */
  private ourOffers(): Json[] {
    const left = this.allOurOffers();
    return this.offers.map(({ agent }) => {
      const agentId = agent && this.comparison.values.get(agent);
      const index = left.findIndex((offer) => !agentId || offer.agent_id.value === agentId);
      return index === -1 ? undefined : left.splice(index, 1)[0];
    });
  }

  private offerDifferences(): string[] {
    const { comparison } = this;
    const matches = this.ourOffers();
    const differences = this.offers.flatMap(({ id, candidates }, index) => {
      const distance = (form: Json) =>
        comparison.compareWithoutBinding('', form, matches[index]).length;
      const [nearest] = [...candidates].sort((a, b) => distance(a) - distance(b));
      return comparison.compare(`OFFERS[${id}]`, nearest, matches[index]);
    });
    // The recorder did not wait for the offers caused by its last calls.
    const all = this.allOurOffers();
    const compared = all.slice(
      0,
      all.findLastIndex((offer) => matches.includes(offer)) + 1 || undefined,
    );
    const surplus = compared.filter((offer) => !matches.includes(offer));
    return [...differences, ...comparison.compare('OFFERS', [], surplus)];
  }
}

function getStatus(event: Json): Json {
  return (event.update ?? event.task_updated ?? event.update_operation_status)?.status;
}

/** Returns the task or operation ID of a status or an acknowledgement. */
function getSubjectId(status: Json): string | undefined {
  return (status?.task_id ?? status?.operation_id)?.value;
}

function getPartition(event: Json): string {
  const subject = getSubjectId(getStatus(event));
  return subject === undefined ? event.type : `${event.type}(${subject})`;
}

function findUuids(events: readonly Json[], call: Json): string[] {
  const subject = getSubjectId(call.acknowledge ?? call.acknowledge_operation_status);
  return events
    .map(getStatus)
    .filter((status) => status?.uuid !== undefined && getSubjectId(status) === subject)
    .map(({ uuid }) => uuid.value ?? uuid);
}

function isOneRecord(chunk: Buffer): boolean {
  const start = chunk.indexOf('\n') + 1;
  return Number(chunk.subarray(0, start).toString()) === chunk.length - start;
}
