/**
 * A set-up step of `npm test`: installs a browser and prints its path, or the reason why browser
 * tests are skipped.
 */
import { browserMissing, ensureBrowser } from './browser.ts';

try {
  const path = await ensureBrowser((what) => console.log(`${what} …`));
  console.log(path ?? browserMissing);
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 1;
}
