import { randomInt } from 'node:crypto';
import { delimiter } from 'node:path';
import { defineConfig } from 'vitest/config';
import {
  FAST_ISOLATED,
  FAST_SHARED,
  LONG,
  LONG_ON_CEPH,
  OWNERSHIP_ON_CEPH,
  SYSTEM,
  SYSTEM_ON_CEPH,
} from './test/tiers.ts';

/** The system's programs come first, because libnbd's Python binding is installed only for the system's Python. */
const PATH = ['/usr/bin', process.env['PATH'] ?? '', '/usr/sbin', '/sbin'].join(delimiter);

const CEPH = { ARCHIPELAGO_TEST_STORE: 'rados' };
const FRESH_SEED = { ARCHIPELAGO_TEST_SEED: process.env['ARCHIPELAGO_TEST_SEED'] ?? String(randomInt(1e9)) };

/**
 * Projects of one group share its workers, and groups run one after the other. Tests often wait for daemons, so three
 * workers keep two cores busy.
 */
const GROUPS = {
  fast: { maxWorkers: 3, sequence: { groupOrder: 1 } },
  system: { maxWorkers: 3, sequence: { groupOrder: 2 } },
  long: { maxWorkers: 2, sequence: { groupOrder: 3 } },
};

type Options = { env?: Record<string, string>; isolate?: boolean };

function project(name: string, group: keyof typeof GROUPS, include: string[], options: Options = {}) {
  return { extends: true, test: { name, include, ...options, ...GROUPS[group] } } as const;
}

export default defineConfig({
  test: {
    reporters: ['default', './test/support/reporter.ts'],
    setupFiles: ['./test/support/setup.ts'],
    env: { PATH },
    // These timeouts only detect hangs. The machine may be busy.
    testTimeout: 8 * 60_000,
    hookTimeout: 2 * 60_000,
    projects: [
      project('fast', 'fast', FAST_SHARED, { isolate: false }),
      project('fast-isolated', 'fast', FAST_ISOLATED),
      project('system', 'system', SYSTEM),
      project('system-ceph', 'system', SYSTEM_ON_CEPH, { env: CEPH }),
      project('long', 'long', LONG, { env: FRESH_SEED }),
      project('long-ceph', 'long', LONG_ON_CEPH, { env: CEPH }),
      ...(process.env['ARCHIPELAGO_TEST_STORE'] === 'rados'
        ? [project('ownership-ceph', 'long', OWNERSHIP_ON_CEPH)]
        : []),
    ],
  },
});
