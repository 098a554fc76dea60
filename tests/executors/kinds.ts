/** Launches the same command through each kind of executor, as a framework would. */
import { join } from 'node:path';
import { NOTHING } from '#protocol/resources/resources.ts';
import { type Framework, type Offer, taskInfo } from '#runtime/framework.ts';
import type { TaskOverrides } from './agent.ts';
import { IMAGE } from './engine.ts';

type Order = Required<Pick<TaskOverrides, 'id' | 'command' | 'cwd' | 'env'>> & {
  readonly on: Offer;
};

export interface Kind {
  readonly name: string;
  launch(framework: Framework, order: Order): Promise<unknown>;
  /**
   * For a launch that does more than run the command: the content of the file `witness` after
   * exactly one launch.
   */
  witness?(taskId: string): string;
}

const common = { resources: { ...NOTHING, cpus: 0.1, mem: 200 }, killGraceSeconds: 0.1 };
const OFFER_AGAIN = { refuse_seconds: 0 };
const EXAMPLE = join(import.meta.dirname, '../../examples/executor.ts');

const alone = (name: string, overrides: TaskOverrides): Kind => ({
  name,
  launch: (framework, order) =>
    framework.launch([order.on], [taskInfo({ ...common, ...order, ...overrides })], OFFER_AGAIN),
});

/** Runs the command beside a second task that ends only with the group. */
const group: Kind = {
  name: 'group',
  witness: () => 'beside\n',
  launch(framework, order) {
    const { id, on, cwd } = order;
    const command = 'echo beside >>witness; sleep 600';
    const beside = {
      id: `${id}-beside`,
      on,
      cwd,
      command,
      env: { BESIDE: order.env.CONFORMANCE! },
    };
    return framework.launchGroup(
      [on],
      {
        executor: { type: 'DEFAULT', executor_id: { value: id } },
        tasks: [order, beside].map((task) => taskInfo({ ...common, ...task })),
      },
      OFFER_AGAIN,
    );
  },
};

/** The agent supervises only the executor's process, so the command runs as part of it. */
const custom: Kind = {
  name: 'custom',
  witness: (taskId) => `launched ${taskId}\n`,
  launch(framework, { id, on, command, cwd, env }) {
    const executor = {
      executor_id: { value: id },
      shutdown_grace_period: { nanoseconds: common.killGraceSeconds * 1e9 },
      command: {
        value: `cd '${cwd}'; '${process.execPath}' '${EXAMPLE}' >>witness & ${command}`,
        environment: { variables: Object.entries(env).map(([name, value]) => ({ name, value })) },
      },
    };
    return framework.launch([on], [taskInfo({ ...common, id, on, executor })], OFFER_AGAIN);
  },
};

export const kinds: readonly Kind[] = [
  alone('process', {}),
  alone('sandbox', { sandbox: true }),
  alone('container', { image: IMAGE }),
  group,
  custom,
];
