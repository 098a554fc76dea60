/**
 * Setup step of `npm test`: installs the Mesos clients, or prints why a client's tests will be
 * skipped.
 */
import {
  ensureMesosGo,
  ensureNpmClients,
  ensurePymesos,
  goMissing,
  pythonMissing,
} from './install.ts';

const progress = (message: string) => console.log(`${message} …`);
const lines = await Promise.all([
  ensureNpmClients(progress).then(() => 'mesos-framework and @dcos/mesos-client'),
  goMissing ?? ensureMesosGo(progress).then(() => 'mesos-go'),
  pythonMissing ?? ensurePymesos(progress).then(() => 'pymesos'),
]);
console.log(lines.join('\n'));
