/**
 * `node run-cases.ts [PATTERN]`, for another account or another kernel: prints what an agent can do here, and runs the
 * cases that this allows. The first that fails ends it.
 */
import { formatCapabilities, toAttributes } from '../../actors/agent/model/capabilities.ts';
import { casesOfEnds, casesOfLimits } from './cases.ts';
import { Rig } from './rig.ts';

// Commands keep no process alive.
const alive = setInterval(() => undefined, 1000);
const chosen = new RegExp(process.argv[2] ?? '');
const first = new Rig();
const abilities = first.cgroups.abilities();
await first.close();
console.log(formatCapabilities(abilities));
const cases = { ...casesOfEnds, ...(toAttributes(abilities).cgroups !== 'no' && casesOfLimits) };
for (const [name, check] of Object.entries(cases)) {
  if (!chosen.test(name)) continue;
  console.log(name);
  const rig = new Rig();
  await check(rig).finally(() => rig.close());
}
console.log(`all cases hold for uid ${process.getuid!()}`);
clearInterval(alive);
