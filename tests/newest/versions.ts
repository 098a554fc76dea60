/** The releases of `npm test -- newest`. docs/reference/supported-versions.md lists them. */
import { latestNats } from '../hosts/latest-nats.ts';
import { NEWEST_ZOOKEEPER } from '../zookeeper/support/maven.ts';

export const NEWEST = {
  natsServer: latestNats.version,
  natsJs: '3.5.0',
  zooKeeper: NEWEST_ZOOKEEPER,
} as const;
