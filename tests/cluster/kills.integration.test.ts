import { describe } from 'vitest';
import { testProcessFault } from './process-faults.ts';

describe('a cluster of processes', () => testProcessFault('killed with -9'));
