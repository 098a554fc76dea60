/** Reserves host ports for the ports that docker-compose.yml publishes. */
import { reservePort } from '../../support/nats-server.ts';

export interface PublishedPorts {
  readonly nats: readonly number[];
  readonly zookeeper: readonly number[];
  readonly masters: readonly number[];
  /** The ports as the variables that the compose file reads. */
  readonly environment: Readonly<Record<string, string>>;
}

export async function reservePublishedPorts(): Promise<PublishedPorts> {
  const reserveThree = () => Promise.all([reservePort(), reservePort(), reservePort()]);
  const [nats, zookeeper, masters, agents] = await Promise.all([
    reserveThree(),
    reserveThree(),
    reserveThree(),
    reserveThree(),
  ]);
  const toVariables = (name: string, ports: readonly number[]) =>
    ports.map((port, index): [string, string] => [`MESOZOO_${name}_PORT_${index + 1}`, `${port}`]);
  const environment = Object.fromEntries([
    ...toVariables('NATS', nats),
    ...toVariables('ZOOKEEPER', zookeeper),
    ...toVariables('MASTER', masters.slice(0, 2)),
    ...toVariables('AGENT', agents),
  ]);
  return { nats, zookeeper, masters: masters.slice(0, 2), environment };
}
