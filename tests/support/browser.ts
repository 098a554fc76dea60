/** Finds and launches a headless browser. */
import { existsSync } from 'node:fs';
import type { Browser } from 'puppeteer-core';
import { which } from '#supervisor/core/programs.ts';

/** Chromium without its user interface, which the full browser draws even when it is headless. */
const HEADLESS_SHELL = 'chromium-headless-shell';
const programs = [
  HEADLESS_SHELL,
  'chromium',
  'chromium-browser',
  'google-chrome',
  'google-chrome-stable',
];
const macProgram = '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome';

export function findBrowser(): string | undefined {
  for (const program of programs) {
    const path = which(program);
    if (path !== undefined) return path;
  }
  return existsSync(macProgram) ? macProgram : undefined;
}

export async function launchBrowser(): Promise<Browser> {
  const executablePath = findBrowser();
  if (executablePath === undefined) throw new Error('Chromium is not installed.');
  // Every system test imports this file, through the table of prerequisites.
  const { default: puppeteer } = await import('puppeteer-core');
  return puppeteer.launch({
    executablePath,
    headless: executablePath.endsWith(HEADLESS_SHELL) ? 'shell' : true,
    // Containers do not allow Chromium's sandbox. The tests open only local pages.
    args: [
      '--no-sandbox',
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
    ],
  });
}
