/** Quota cases: which writes hard and soft limits reject, and how usage is counted. */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import { multi } from '../wire/multi.ts';
import { create, create2, getData, type Request, remove, setData } from '../wire/requests.ts';

const x = `${t}/x`;
const quotaPath = `/zookeeper/quota${x}`;
const limitsPath = `${quotaPath}/zookeeper_limits`;
const statsPath = `${quotaPath}/zookeeper_stats`;

/**
 * Sets the limits as zkCli's `setquota` does. Removes the quota at the end, so that the next case
 * starts clean.
 */
const quotaCase = (
  name: string,
  limits: string,
  ...requests: readonly Request[]
): ConformanceCase => ({
  name,
  async run({ a }) {
    await a.request(create(x, { data: '12345' }), create(`${x}/c`));
    await a.request(create(`/zookeeper/quota${t}`), create(quotaPath));
    await a.request(
      create(limitsPath, { data: limits }),
      create(statsPath, { data: 'count=0,bytes=0' }),
    );
    for (const request of requests) await a.request(request);
    await a.request(getData(statsPath));
    await a.request(
      remove(limitsPath),
      remove(statsPath),
      remove(quotaPath),
      remove(`/zookeeper/quota${t}`),
    );
  },
});

const hardLimits = (countHardLimit: number, byteHardLimit: number) =>
  `count=-1,bytes=-1=;byteHardLimit=${byteHardLimit};countHardLimit=${countHardLimit}`;

const buildCases = (server: string): readonly ConformanceCase[] => [
  quotaCase(
    `a hard limit of nodes, ${server}`,
    hardLimits(3, -1),
    create(`${x}/d`),
    create(`${x}/e`),
    create2(`${x}/e`),
    create(`${x}/c/below`),
    multi(create(`${x}/e`), setData(x, 'y')),
    setData(x, 'more of it'),
    remove(`${x}/d`),
    create(`${x}/e`),
  ),
  quotaCase(
    `a hard limit of bytes, ${server}`,
    hardLimits(-1, 10),
    setData(x, '1234567890'),
    setData(x, '12345678901'),
    create(`${x}/d`, { data: '1' }),
    create(`${x}/d`),
    setData(`${x}/d`, '1'),
    setData(x, null),
    setData(`${x}/d`, '1234567890'),
    multi(setData(`${x}/d`, ''), setData(x, '12345678901')),
  ),
  quotaCase(
    `a hard limit of bytes within a multi, ${server}`,
    hardLimits(-1, 10),
    multi(setData(x, ''), setData(`${x}/c`, '1234567890')),
  ),
  quotaCase(
    `soft limits, ${server}`,
    'count=1,bytes=1',
    create(`${x}/d`, { data: 'many bytes' }),
    setData(x, 'many more bytes'),
  ),
  quotaCase(
    `hard limits of zero, ${server}`,
    hardLimits(0, 0),
    create(`${x}/d`, { data: 'y' }),
    setData(x, '1'),
    setData(x, '123456'),
    remove(`${x}/c`),
  ),
];

export const quotaCases: CaseGroup = { group: 'quotas', cases: buildCases('enforced') };
export const defaultQuotaCases: CaseGroup = {
  group: 'quotas by default',
  server: 'plain',
  cases: buildCases('not enforced'),
};
