import { testReleases } from './open-release.ts';

testReleases('stopped');
