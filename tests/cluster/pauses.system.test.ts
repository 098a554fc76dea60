import { describe } from 'vitest';
import { isLong } from '../long-form.ts';
import { testProcessFault } from './process-faults.ts';

describe('a cluster of processes', () => testProcessFault('paused', isLong));
