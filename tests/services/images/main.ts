/**
 * Keeps a host of host.ts running until SIGINT or SIGTERM, for trying things by hand and for
 * repeated test runs: `cli/mesozoo run tests/services/images/main.ts [OPTIONS OF UP…]`.
 */
import { once } from 'node:events';
import { requirePrerequisites } from '../../prerequisites/install.ts';
import { ImageHost } from './host.ts';

await requirePrerequisites('root', 'Docker', 'image registry');
const host = await ImageHost.open({ up: process.argv.slice(2) });
console.log(`For tests:    export MESOZOO_TEST_HOST=${host.directory}`);
console.log(`For commands: ${host.directory}/enter mesozoo status`);
console.log(`To stop:      kill ${process.pid}`);
await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
await host.close();
