/**
 * Commands that people run inside attempts (`mz.task.exec`). The master has said who may. One is either answered as a
 * whole at its end, or streamed to a client (streamed-exec.ts).
 */

import type { AgentMessages, MasterOrders } from '../../../protocol/agents/orders.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Random } from '../../ports/actor.ts';
import type { InsideCommand, InsideHandlers, InsideSpec } from '../../ports/inside.ts';
import type { Attempt } from '../attempts/attempt.ts';
import { StreamedExec, type StreamedExecDeps } from './streamed-exec.ts';
import { type Visits, visitorOf } from './visits.ts';

const TOKEN_BYTES = 16;
/** A repeat of an order follows it closely. */
const ORDERS_REMEMBERED = 1024;
const TOO_MANY = `its agent runs ${limits.execsPerAgent} such commands already: end some of them`;

type Order = MasterOrders['exec'];
type Answer = (answer: Omit<AgentMessages['executed'], 'type' | 'agentId' | 'requestId'>) => void;

export class Execs {
  private readonly deps: StreamedExecDeps & { readonly random: Random; readonly visits: Visits };
  private readonly open = new Set<{ destroy(): void }>();
  private readonly seen: string[] = [];

  constructor(parts: Execs['deps']) {
    this.deps = parts;
  }

  /** Once, however often the order comes. */
  run(order: Order, answer: Answer): void {
    const { attempts } = this.deps;
    const { attemptId, epoch, requestId, whole } = order;
    const key = `${epoch} ${requestId}`;
    if (this.seen.includes(key)) return;
    if (this.seen.push(key) > ORDERS_REMEMBERED) this.seen.shift();
    const attempt = attempts.running(attemptId);
    if (attempt === undefined) answer({});
    else if (this.open.size >= limits.execsPerAgent) answer({ failure: TOO_MANY });
    else if (whole === undefined) this.stream(attempt, order, answer);
    else this.runWhole(attempt, order, whole, answer);
  }

  /** In an attempt that runs, for any door. Throws TOO_MANY_REQUESTS. */
  start(attempt: Attempt, spec: InsideSpec, handlers: InsideHandlers): InsideCommand {
    const { attempts, log } = this.deps;
    if (this.open.size >= limits.execsPerAgent)
      throw new MesozooError('TOO_MANY_REQUESTS', TOO_MANY);
    log.info('command inside an attempt', { attemptId: attempt.attemptId, program: spec.argv[0] });
    const command = attempts.execution.runInside(attempt, spec, {
      ...handlers,
      ended: (end) => {
        this.open.delete(command);
        handlers.ended(end);
      },
    });
    this.open.add(command);
    return command;
  }

  stop(): void {
    for (const exec of this.open) exec.destroy();
  }

  private visit(attempt: Attempt, order: Order, expel: (failure: string) => void): () => void {
    return this.deps.visits.begin(visitorOf(order.visitor, attempt.task?.owner), (why) =>
      expel(`${why}, which ends the command`),
    );
  }

  private stream(attempt: Attempt, order: Order, answer: Answer): void {
    const { attemptId, argv, env, terminal } = order;
    this.deps.log.info('command inside an attempt', { attemptId, program: argv[0] });
    const token = Buffer.from(this.deps.random.bytes(TOKEN_BYTES)).toString('hex');
    const exec: StreamedExec = new StreamedExec(this.deps, {
      attemptId,
      token,
      spec: { argv, env, terminal },
      over: () => {
        this.open.delete(exec);
        endVisit();
      },
    });
    const endVisit = this.visit(attempt, order, (failure) => exec.destroy(failure));
    this.open.add(exec);
    answer({ token });
  }

  private runWhole(
    attempt: Attempt,
    order: Order,
    { stdin, timeoutMs }: NonNullable<Order['whole']>,
    answer: Answer,
  ): void {
    const { clock } = this.deps;
    const { argv, env } = order;
    const kept = { stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
    const flags = { truncated: false, timedOut: false };
    const timer = clock.after(timeoutMs, () => {
      flags.timedOut = true;
      command.destroy();
    });
    let expelled: string | undefined;
    const endVisit = this.visit(attempt, order, (failure) => {
      expelled = failure;
      command.destroy();
    });
    const command = this.start(
      attempt,
      { argv, env },
      {
        output: (stream, bytes) => {
          const room = limits.execOutputBytes - kept[stream].length;
          if (bytes.length > room) flags.truncated = true;
          if (room > 0) kept[stream] = Buffer.concat([kept[stream], bytes.subarray(0, room)]);
        },
        drained: () => undefined,
        ended: (end) => {
          timer.cancel();
          endVisit();
          const failure = expelled ?? ('failure' in end ? end.failure : undefined);
          const texts = { stdout: kept.stdout.toString(), stderr: kept.stderr.toString() };
          answer(
            'failure' in end || failure !== undefined
              ? { failure }
              : { result: { ...end, ...texts, ...flags } },
          );
        },
      },
    );
    if (stdin !== '') command.write(Buffer.from(stdin));
    command.end();
  }
}
