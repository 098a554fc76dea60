/**
 * Sends a recording's requests to a mesozoo cluster, and repeats what the recorder did between them
 * (see README.md).
 */
import type { Json, TestResponse } from '../http-response.ts';
import { Comparison } from './compare.ts';
import {
  findPlaceholders,
  findUnknownFrameworks,
  getEvents,
  inferAgentNumbers,
  type Step,
} from './recording.ts';
import { StreamComparison } from './stream.ts';
import type { ReplayTarget } from './target.ts';

/** Delay after a request, long enough for one round of offers. */
const SETTLE_MS = 300;
/** How much longer than Mesos an expected response or event may take. */
const TIMEOUT_MS = 5000;
/**
 * Mesos starts an executor before the task. Our offers match the recorded ones only if our tasks
 * last as long.
 */
const SLOW_START = 'sleep .61; '; // short enough that `true` still fits in the executor's name
const UUID = '<16 bytes, base64>';
const SOME_UUID = Buffer.from('0123456789ab4def8123456789abcdef', 'hex').toString('base64');
const NO_UUID = Buffer.alloc(16).toString('base64');
/** Connection-level headers, which the recordings omit. */
const UNRECORDED_HEADERS = ['date', 'connection', 'keep-alive'];

export class Player {
  private readonly target: ReplayTarget;
  private readonly steps: readonly Step[];
  private readonly comparison: Comparison;
  private readonly streams = new Set<StreamComparison>();
  private readonly differences: string[] = [];

  /** `hasPast`: the recordings that preceded this one have been replayed on the same cluster. */
  constructor(target: ReplayTarget, steps: readonly Step[], hasPredecessors: boolean) {
    this.target = target;
    this.steps = steps;
    this.comparison = new Comparison(hasPredecessors ? [] : findUnknownFrameworks(steps));
    for (const [agent, number] of inferAgentNumbers(steps))
      this.comparison.values.set(agent, target.agentIds[number - 1] ?? `no-agent-${number}`);
  }

  /** Returns one line per difference, such as `3 GET /state body.version: Mesos "1", ours "2"`. */
  async play(): Promise<string[]> {
    for (const step of this.steps) {
      for (const stream of this.streams) await this.finishBefore(step, stream);
      await this.playStep(step);
    }
    // End framework streams first, so that operator streams see the frameworks being removed.
    for (const stream of this.streams) if (stream.frameworkId) await this.finish(stream);
    for (const stream of this.streams) await this.finish(stream);
    return this.differences;
  }

  private async playStep(step: Step): Promise<void> {
    const { target, comparison } = this;
    const request = await this.resolveRequest(step);
    const agent = /^\/slave\((\d+)\)/.exec(request.path);
    const path = agent ? request.path.replace(agent[0], '/slave(1)') : request.path;
    const answer = target.send({ ...request, path }, agent ? Number(agent[1]) : undefined);
    await target.wait(TIMEOUT_MS, () => answer.hasArrived);
    const status = Number.parseInt(step.answer.status, 10);
    if (answer.status !== status)
      this.report(step, [
        `status: Mesos ${status}, ours ${answer.status} ${JSON.stringify(answer.text.slice(0, 200))}`,
      ]);
    else {
      this.report(
        step,
        comparison.compare('headers', normalizeHeaders(step.answer), normalizeHeaders(answer)),
      );
      if (step.answer.events === undefined)
        this.report(
          step,
          comparison.compare('body', step.answer.body ?? '', normalizeBody(step, answer)),
        );
    }
    if (answer.isStream && step.answer.events !== undefined)
      this.streams.add(new StreamComparison(step, this.steps, answer, comparison));
    else answer.disconnect();
    const isIdle =
      status >= 400 || request.method === 'GET' || /^(GET_|ACKN)/.test(request.body?.type);
    await target.wait(isIdle ? SETTLE_MS / 10 : SETTLE_MS);
  }

  /** Waits until the request's placeholders have values, and substitutes them. */
  private async resolveRequest({ request, answer }: Step): Promise<Step['request']> {
    const { values } = this.comparison;
    const streams = [...this.streams];
    const timeoutMs = TIMEOUT_MS + Math.max(0, ...streams.map(({ durationMs }) => durationMs));
    const needed = findPlaceholders(request, '(offer|framework)-id');
    await this.target.wait(timeoutMs, () => {
      for (const stream of streams) stream.bindPlaceholders();
      return streams.length === 0 || needed.every((placeholder) => values.has(placeholder));
    });
    let uuid = /valid UUID/.test(JSON.stringify(answer.body)) ? NO_UUID : SOME_UUID;
    const call = request.body ?? {};
    const updated = streams.findLast(
      (stream) => needed.includes(stream.framework!) && stream.hadUpdateFor(call),
    );
    if (updated !== undefined && answer.status.startsWith('202')) {
      await this.target.wait(timeoutMs, () => updated.unacknowledged(call) !== undefined);
      uuid = updated.unacknowledged(call) ?? uuid;
      updated.acknowledge(uuid);
    }
    const text = JSON.stringify(request, delayCommand)
      .replaceAll(UUID, uuid)
      .replace(/"<number: \w+>"/g, '1');
    return JSON.parse(text.replace(/<[\w-]+>/g, (name) => values.get(name) ?? name));
  }

  /**
   * Ends a framework's stream if the response to `step` implies that it had ended. Recordings do
   * not store when that happened.
   */
  private async finishBefore(step: Step, stream: StreamComparison): Promise<void> {
    if (stream.step.answer.headers['Mesos-Stream-Id'] === undefined) return;
    const names = (value: unknown) =>
      findPlaceholders(value, 'framework-id').includes(stream.framework!);
    if (!names(step.request)) {
      const isNeeded = this.steps
        .slice(this.steps.indexOf(step))
        .some(({ request }) => names(request));
      if (!isNeeded && getEvents(step, 'OFFERS').length > 0) await this.finish(stream);
    } else if (!stream.step.answer.closed_by_server) {
      const recordedText = JSON.stringify(step.answer);
      const isRemoved = /Framework (cannot be found|has been removed)/.test(recordedText);
      if (isRemoved || /is not subscribed|"SUBSCRIBED"/.test(recordedText))
        await this.finish(stream);
      const { failover_timeout = 0 } = stream.step.request.body.subscribe.framework_info;
      if (isRemoved) await this.target.wait(Math.min(failover_timeout, 60) * 1000 + SETTLE_MS);
    }
  }

  private async finish(stream: StreamComparison): Promise<void> {
    const { step, answer } = stream;
    await this.target.wait(
      stream.durationMs + TIMEOUT_MS,
      () => stream.isComplete || answer.isEnded,
    );
    this.report(step, stream.differences());
    const { closed_by_server: wasClosed = false } = step.answer;
    if (wasClosed && !this.recordsTeardown(stream)) this.tearDown(stream);
    if (wasClosed) await this.target.wait(TIMEOUT_MS, () => answer.isEnded);
    this.report(step, this.comparison.compare('closed_by_server', wasClosed, answer.isEnded));
    answer.disconnect();
    this.streams.delete(stream);
    await this.target.wait(SETTLE_MS);
  }

  private recordsTeardown({ step, framework }: StreamComparison): boolean {
    const tearsDown = ({ request, answer }: Step) =>
      /teardown/i.test(request.body?.type ?? request.path) &&
      answer.status.startsWith('2') &&
      findPlaceholders(request, 'framework-id').includes(framework!);
    return getEvents(step, 'ERROR').length > 0 || this.steps.some(tearsDown);
  }

  private tearDown({ answer, frameworkId }: StreamComparison): void {
    const { 'mesos-stream-id': streamId = '' } = answer.headers;
    this.target.send({
      path: '/api/v1/scheduler',
      headers: { 'Content-Type': 'application/json', 'Mesos-Stream-Id': streamId },
      body: { type: 'TEARDOWN', framework_id: { value: frameworkId } },
    });
  }

  private report(step: Step, lines: readonly string[]): void {
    const { method, path, body } = step.request;
    const name = `${this.steps.indexOf(step) + 1} ${body?.type ?? method} ${path}`;
    this.differences.push(...lines.map((line) => `${name} ${line}`));
  }
}

/** A `JSON.stringify` replacer that prefixes task commands with `SLOW_START`. */
function delayCommand(_: string, value: Json): Json {
  const command = value?.task_id && value.command;
  if (
    typeof command?.value !== 'string' ||
    command.shell === false ||
    /\bsleep /.test(command.value)
  )
    return value;
  return { ...value, command: { ...command, value: SLOW_START + command.value } };
}

/** Masks the content length, because our IDs have different lengths. */
function normalizeHeaders({ headers }: Pick<TestResponse, 'headers'>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers)
      .map(([name, value]) => [name.toLowerCase(), value] as const)
      .filter(([name]) => !UNRECORDED_HEADERS.includes(name))
      .map(([name, value]) => [name, name === 'content-length' && value !== '0' ? 'some' : value]),
  );
}

/** Reduces our response body to the part that the recording kept. */
function normalizeBody(
  { note = '', request, answer: { body: recorded } }: Step,
  answer: TestResponse,
): Json {
  const text = answer.text.replaceAll(SLOW_START, '');
  if (typeof recorded !== 'object' || answer.headers['content-type'] !== 'application/json')
    return text;
  const body = JSON.parse(text);
  if ('master/elected' in recorded) return selectFrameworkMetrics(recorded, body);
  if (body.get_agents && !recorded.type) return summarizeAgents(body.get_agents, recorded);
  const isPart = /\bkept\b/.test(note) || (request.path.endsWith('/state') && !recorded.version);
  return isPart && !Array.isArray(body)
    ? Object.fromEntries(Object.keys(recorded).map((key) => [key, body[key]]))
    : body;
}

/** For GET_AGENTS, some recordings keep only the number of agents, or their drain state. */
function summarizeAgents({ agents, recovered_agents }: Json, recorded: Json): Json {
  if (recorded.drained === undefined) return { agents: agents.length, recovered_agents };
  const isKept = ([key]: [string, unknown]) => /activ|drain/.test(key);
  return {
    drained: agents.map((one: Json) => Object.fromEntries(Object.entries(one).filter(isKept))),
  };
}

/** Recordings keep the metrics of only one framework, whose ID is part of the metric names. */
function selectFrameworkMetrics(recorded: Json, metrics: Json): Json {
  const prefix = /^master\/frameworks\/[^/]+\/[^/]+/;
  const [kept = ''] = Object.keys(recorded).flatMap((name) => prefix.exec(name) ?? []);
  const start = kept.slice(0, kept.lastIndexOf('/') + 1);
  return Object.fromEntries(
    Object.entries(metrics)
      .filter(([name]) => !prefix.test(name) || name.startsWith(start))
      .map(([name, value]) => [name.replace(prefix, kept), value]),
  );
}
