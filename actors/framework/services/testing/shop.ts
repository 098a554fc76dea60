/** Test fixture: an application with networks. Every launch checks that it is not split. */
import { expect } from 'vitest';
import { ServiceCluster } from './service-cluster.ts';

export const define = (name: string, fields: object = {}) => ({
  name: `shop-${name}`,
  application: 'shop',
  image: 'app',
  command: name,
  networks: { default: {} },
  resources: { cpus: 1, mem: 64 },
  update: { minReadySeconds: 1 },
  ...fields,
});
export const ports = [{ name: 'http', containerPort: 80, listen: 8080 }];
export const volumes = [{ name: 'data', sizeMiB: 10 }];
export const mounts = [{ source: '/srv', target: '/srv' }];

export class Shop extends ServiceCluster {
  constructor(cpus = [4, 4], limits = {}) {
    super([], limits);
    for (const count of cpus) {
      const agent = this.addAgent({ docker: 'yes' }, { cpus: count });
      agent.engine.registry = this.agents[0]!.engine.registry;
      const { onLaunch } = agent;
      agent.onLaunch = (launch) => {
        onLaunch(launch);
        expect(this.usedAgents).toHaveLength(1);
      };
    }
  }

  get reachable() {
    return this.running.filter(({ agent }) => !agent.silent);
  }

  get usedAgents(): string[] {
    return [...new Set(this.reachable.map(({ agent }) => agent.agentId))];
  }

  get report(): string {
    return JSON.stringify(this.call('service.status', { name: 'shop-web' }));
  }

  applyAll(db: object = {}, web: object = {}): this {
    const services = [define('db', db), define('web', { count: 2, ports, ...web })];
    expect(this.cluster.ask('service.applyAll', { services }).error).toBeUndefined();
    this.run(10_000);
    return this;
  }

  stopAll(): void {
    for (const name of ['shop-db', 'shop-web']) this.call('service.stop', { name });
    this.run(5_000);
  }

  expectOn(agentId: string): void {
    expect([this.usedAgents, this.reachable.length]).toEqual([[agentId], 3]);
  }
}
