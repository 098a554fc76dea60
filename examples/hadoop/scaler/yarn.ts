/** A client of the REST APIs of the ResourceManager and the NodeManagers. */
import type { NodeManager } from './decide.ts';
import type { Application } from './demand.ts';

export type NodeUsage = Pick<NodeManager, 'usedMiB' | 'hasApplications'>;

interface AppInfo {
  readonly id: string;
  readonly startedTime: number;
  readonly runningContainers: number;
  readonly allocatedMB: number;
  readonly resourceRequests?: readonly {
    readonly resourceName: string;
    readonly numContainers: number;
    readonly capability: { readonly memory: number };
  }[];
  readonly resourceInfo?: {
    readonly resourceUsagesByPartition?: readonly { readonly amUsed?: { memory: number } }[];
  };
}

interface NodeInfo {
  readonly nodeHTTPAddress: string;
  readonly usedMemoryMB: number;
}

const TIMEOUT_MS = 10_000;

export class YarnClient {
  private readonly clusterUrl: string;

  constructor(resourceManagerUrl: string) {
    this.clusterUrl = `${resourceManagerUrl}/ws/v1/cluster`;
  }

  /** In the order of submission. Rejects if the ResourceManager does not answer. */
  async listApplications(): Promise<Application[]> {
    const { apps } = await request<{ apps?: { app?: AppInfo[] } }>(
      `${this.clusterUrl}/apps?states=ACCEPTED,RUNNING`,
    );
    return (apps?.app ?? []).sort((a, b) => a.startedTime - b.startedTime).map(toApplication);
  }

  /**
   * Returns the healthy nodes by their task's id. Omits those that do not answer, because the
   * ResourceManager lists a node that was killed until its heartbeat expires.
   */
  async listNodes(): Promise<Map<string, NodeUsage>> {
    const { nodes } = await request<{ nodes?: { node?: NodeInfo[] } }>(
      `${this.clusterUrl}/nodes?states=RUNNING`,
    );
    const results = await Promise.allSettled((nodes?.node ?? []).map(readNode));
    return new Map(results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
  }

  /** The application's client prints `diagnostics`. */
  async killApplication(id: string, diagnostics: string): Promise<void> {
    await request(`${this.clusterUrl}/apps/${id}/state?user.name=yarn-scaler`, {
      method: 'PUT',
      body: JSON.stringify({ state: 'KILLED', diagnostics }),
    });
  }
}

function toApplication(app: AppInfo): Application {
  // A request for a host or a rack is repeated for "*".
  const pending = (app.resourceRequests ?? [])
    .filter(({ resourceName, numContainers }) => resourceName === '*' && numContainers > 0)
    .map(({ capability, numContainers }) => ({ sizeMiB: capability.memory, count: numContainers }));
  const containers = Math.max(0, app.runningContainers);
  const master = app.resourceInfo?.resourceUsagesByPartition?.[0]?.amUsed;
  return {
    id: app.id,
    containers,
    allocatedMiB: Math.max(0, app.allocatedMB),
    masterMiB: (containers === 0 ? pending[0]?.sizeMiB : master?.memory) ?? 0,
    pending,
  };
}

async function readNode({ nodeHTTPAddress, usedMemoryMB }: NodeInfo): Promise<[string, NodeUsage]> {
  const url = `http://${nodeHTTPAddress}`;
  const [{ property }, { apps }] = await Promise.all([
    request<{ property: { value: string } }>(`${url}/conf?name=mesozoo.task.id`),
    // A node lists an application until that has ended and its logs are in HDFS.
    request<{ apps?: { app?: unknown } }>(`${url}/ws/v1/node/apps`),
  ]);
  const hasApplications = [apps?.app ?? []].flat().length > 0;
  return [property.value, { usedMiB: usedMemoryMB, hasApplications }];
}

async function request<Reply>(url: string, options: RequestInit = {}): Promise<Reply> {
  const headers = { accept: 'application/json', 'content-type': 'application/json' };
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(url, { ...options, headers, signal }).catch((cause: unknown) => {
    throw new Error(`${url} does not answer`, { cause });
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} answers ${response.status}: ${text.slice(0, 200)}`);
  return JSON.parse(text) as Reply;
}
