/**
 * `node run-cases.ts [PATTERN]`, for another account or kernel: prints the agent's capabilities and
 * runs the cases that they allow. Stops at the first failure.
 */
import { formatCapabilities, toAttributes } from '#actors/agent/model/capabilities.ts';
import { cleanupCases, limitCases } from './cases.ts';
import { deviceCases } from './device-cases.ts';
import { ProcessFixture } from './process-fixture.ts';

// Running commands do not keep the event loop alive.
const alive = setInterval(() => undefined, 1000);
const chosen = new RegExp(process.argv[2] ?? '');
const first = new ProcessFixture();
const capabilities = first.cgroups.getCapabilities();
await first.close();
console.log(formatCapabilities(capabilities));
const attributes = toAttributes(capabilities);
const cases = {
  ...cleanupCases,
  ...(attributes.cgroups !== 'no' && limitCases),
  ...(attributes['limits.devices'] !== 'no' && deviceCases),
};
for (const [name, check] of Object.entries(cases)) {
  if (!chosen.test(name)) continue;
  console.log(name);
  const fixture = new ProcessFixture();
  await check(fixture).finally(() => fixture.close());
}
console.log(`all cases hold for uid ${process.getuid!()}`);
clearInterval(alive);
