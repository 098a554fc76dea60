/** A typical Mesos framework: JSON over HTTP, with one request per acknowledgement. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { RecordReader } from '#protocol/mesos/codec/recordio.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';

const CONNECTIONS = 64;
/** Amount of cpus and of memory per task. */
const AMOUNT = 0.001;

export interface Load {
  readonly tasks: number;
  /** Maximum number of concurrent tasks per agent. */
  readonly outstanding: number;
  /** The state that each task must reach. */
  readonly state: 'TASK_RUNNING' | 'TASK_FINISHED';
}

export class HttpFramework {
  private readonly port: number;
  private readonly agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS + 1 });
  private readonly headers: Record<string, string> = { 'Content-Type': 'application/json' };
  private events!: AsyncGenerator<Mesos<'scheduler.Event'>>;
  private id: Mesos<'FrameworkID'> | undefined;
  private launched = 0;

  constructor(port: number) {
    this.port = port;
  }

  async subscribe(): Promise<this> {
    const framework_info = { name: 'bench', user: '' };
    const stream = await this.post({ type: 'SUBSCRIBE', subscribe: { framework_info } });
    this.headers['Mesos-Stream-Id'] = String(stream.headers['mesos-stream-id']);
    this.events = readEvents(stream);
    this.id = (await this.nextEvent()).subscribed!.framework_id;
    return this;
  }

  /** Throws if a task fails or a call is rejected. */
  async run({ tasks, outstanding, state }: Load): Promise<void> {
    const onAgent = new Map<string, number>();
    const count = ({ value }: Mesos<'AgentID'>, more: number) =>
      onAgent.set(value, (onAgent.get(value) ?? 0) + more).get(value)!;
    const arrived = new Set<string>();
    const calls: Promise<unknown>[] = [];
    const send = (call: Mesos<'scheduler.Call'>) =>
      calls.push(this.call(call).catch((error) => error));
    while (arrived.size < tasks) {
      const { offers, update } = await this.nextEvent();
      for (const offer of offers?.offers ?? []) {
        const length = Math.min(
          tasks - this.launched,
          outstanding - count(offer.agent_id, 0),
          countFittingTasks(offer),
        );
        count(offer.agent_id, length);
        send(this.buildAccept(offer, length, state === 'TASK_RUNNING' ? 3600 : 0));
      }
      if (update === undefined) continue;
      const { task_id, agent_id, uuid, state: now, message } = update.status;
      if (!/STARTING|RUNNING|FINISHED/.test(now)) throw new Error(`${now}: ${message}`);
      if (uuid) send({ type: 'ACKNOWLEDGE', acknowledge: { task_id, agent_id: agent_id!, uuid } });
      if (now === 'TASK_FINISHED' && !arrived.has(task_id.value)) count(agent_id!, -1);
      if (now === state) arrived.add(task_id.value);
    }
    for (const failure of await Promise.all(calls)) if (failure !== undefined) throw failure;
  }

  async call(call: Mesos<'scheduler.Call'>): Promise<void> {
    (await this.post({ ...call, framework_id: this.id })).resume();
  }

  close(): void {
    this.agent.destroy();
  }

  private buildAccept(
    { id, agent_id }: Mesos<'Offer'>,
    length: number,
    refuse_seconds: number,
  ): Mesos<'scheduler.Call'> {
    // The same tasks as in bench/load/task-load.ts.
    const task_infos = Array.from(
      { length },
      (): Mesos<'TaskInfo'> => ({
        name: 'bench',
        task_id: { value: `task-${this.launched++}` },
        agent_id,
        command: { value: 'true' },
        limits: { mem: { value: 32 } },
        resources: ['cpus', 'mem'].map((name) => ({
          name,
          type: 'SCALAR',
          scalar: { value: AMOUNT },
        })),
      }),
    );
    const operations = length === 0 ? [] : [{ type: 'LAUNCH', launch: { task_infos } } as const];
    return { type: 'ACCEPT', accept: { offer_ids: [id], operations, filters: { refuse_seconds } } };
  }

  private async nextEvent(): Promise<Mesos<'scheduler.Event'>> {
    const next = await this.events.next();
    if (next.done || next.value.error)
      throw new Error(`the subscription has ended: ${next.value?.error.message}`);
    return next.value;
  }

  private async post(call: Mesos<'scheduler.Call'>): Promise<IncomingMessage> {
    const { agent, headers, port } = this;
    const httpRequest = request(`http://127.0.0.1:${port}/api/v1/scheduler`, {
      method: 'POST',
      agent,
      headers,
    });
    const [response] = await once(httpRequest.end(JSON.stringify(call)), 'response');
    if (response.statusCode >= 300) throw new Error(`${call.type}: ${await text(response)}`);
    return response;
  }
}

/**
 * Returns how many tasks fit the offer. Offers can be small: resources freed while another offer is
 * open are offered separately.
 */
function countFittingTasks({ resources = [] }: Mesos<'Offer'>): number {
  const getAmount = (name: string) =>
    resources.find((one) => one.name === name)?.scalar?.value ?? 0;
  return Math.round(Math.min(getAmount('cpus'), getAmount('mem')) / AMOUNT);
}

async function* readEvents(stream: IncomingMessage): AsyncGenerator<Mesos<'scheduler.Event'>> {
  const reader = new RecordReader(2 ** 30);
  for await (const bytes of stream)
    for (const record of reader.push(bytes)) yield JSON.parse(Buffer.from(record).toString());
}
