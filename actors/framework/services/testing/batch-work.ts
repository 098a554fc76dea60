/** Test fixture: arrays of batch tasks beside the services of a `ServiceCluster`. They end when told. */

import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { FakeProcess, ServiceCluster } from './service-cluster.ts';

const COMMAND = 'batch';
const isBatch = ({ command }: FakeProcess) => command === COMMAND;

export class BatchWork {
  private readonly world: ServiceCluster;

  constructor(world: ServiceCluster) {
    this.world = world;
  }

  get started(): FakeProcess[] {
    return this.world.started.filter(isBatch);
  }

  get running(): FakeProcess[] {
    return this.world.running.filter(isBatch);
  }

  /** The running processes that are not batch work. */
  get instances(): FakeProcess[] {
    return this.world.running.filter((one) => !isBatch(one));
  }

  /** Each task needs one cpu, unless `fields` say otherwise. */
  submit(count: number, fields: Partial<SubmitInput> = {}): void {
    const array = { indices: `1-${count}` };
    const resources = { cpus: 1, mem: 64 };
    this.world.cluster.submit({ name: 'batch', command: COMMAND, array, resources, ...fields });
    this.world.run(500);
  }

  /** Ends the oldest running task. */
  finishOne(on?: FakeAgent): void {
    const found = this.running.find(({ agent }) => agent === (on ?? agent));
    found?.agent.finish(found.launch.attemptId);
    this.world.run(300);
  }
}
