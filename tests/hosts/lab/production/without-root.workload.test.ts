/** The tutorial with its section "Without root". */
import { test } from 'vitest';
import { readOrdinaryAccount } from './cluster-accounts.ts';
import { install } from './programs.ts';
import { followTutorial, TUTORIAL } from './tutorial.ts';

test('the tutorial runs under an ordinary account', { timeout: 2_400_000 }, () =>
  followTutorial({ install }, readOrdinaryAccount(TUTORIAL)),
);
