/** The child process of `callWithMutant`. */
import type { Call, CallReply } from './call.ts';
import { importWithMutant } from './core/mutant.ts';

type Functions = Record<string, (...parameters: unknown[]) => unknown>;

const reply = (message: CallReply) => process.send!(message);

process.on('message', async ({ mutant, moduleUrl, exportName, parameters }: Call) => {
  try {
    const module = await importWithMutant<Functions>(mutant, moduleUrl);
    reply({ value: module[exportName]!(...parameters) });
  } catch (error) {
    reply({ error });
  }
});
