/** The releases of `npm test -- newest`. docs/reference/supported-versions.md lists them. */
import { latestNats } from '../hosts/latest-nats.ts';

export const NEWEST = {
  natsServer: latestNats.version,
  natsJs: '3.5.0',
  zooKeeper: '3.10.0',
} as const;
