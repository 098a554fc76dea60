/** Shows the statecharts of services, their latest deployments and their instances in the inspector. */

import { InspectedCollection } from '#actors/core/inspected-collection.ts';
import type { Inspection } from '#actors/ports/inspection.ts';
import { deploymentMachine } from '#machines/services/deployment.ts';
import { instanceMachine } from '#machines/services/instance.ts';
import { serviceMachine } from '#machines/services/service.ts';
import { getDeployment, type Instance, type Service } from '../model/records.ts';

export function inspectServices(
  inspection: Inspection,
  services: ReadonlyMap<string, Service>,
  instances: ReadonlyMap<string, Instance>,
) {
  return {
    services: new InspectedCollection(inspection, {
      kind: 'service',
      machine: serviceMachine,
      store: toStore(services),
      describe: ({ name, chart, sinceMs }) => ({ id: name, snapshot: chart.snapshot, sinceMs }),
    }),
    deployments: new InspectedCollection(inspection, {
      kind: 'deployment',
      machine: deploymentMachine,
      store: toStore(services),
      describe(service) {
        const { chart, sinceMs } = getDeployment(service);
        const label = `${service.name} deployment`;
        return { id: service.name, label, snapshot: chart.snapshot, sinceMs };
      },
    }),
    instances: new InspectedCollection(inspection, {
      kind: 'instance',
      machine: instanceMachine,
      store: toStore(instances),
      describe: ({ id, service, index, version, chart, sinceMs }) => ({
        id,
        label: `${service}/${index} v${version}`,
        snapshot: chart.snapshot,
        sinceMs,
      }),
    }),
  };
}

function toStore<Item>(items: ReadonlyMap<string, Item>) {
  return {
    get size() {
      return items.size;
    },
    all: () => items.values(),
    get: (id: string) => items.get(id),
  };
}
