import { randomInt } from 'node:crypto';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { defineConfig, type ViteUserConfig } from 'vitest/config';
import { Sequencer } from './test/support/sequencer.ts';
import {
  FAST,
  LONG,
  LONG_ON_CEPH,
  OWNERSHIP_ON_CEPH,
  SYSTEM_ON_CEPH,
  SYSTEM_SHARED,
  SYSTEM_UNSHARED,
  splitIsolated,
} from './test/tiers.ts';

/** The system's programs come first, because libnbd's Python binding is installed only for the system's Python. */
const PATH = ['/usr/bin', process.env['PATH'] ?? '', '/usr/sbin', '/sbin'].join(delimiter);

// Workers and their children inherit the cache, so that they strip and compile each source file only once.
process.env['NODE_COMPILE_CACHE'] ??= join(tmpdir(), `node-compile-cache-${process.getuid?.()}`);

/**
 * By default V8 marks the whole heap after every 64 MiB of new buffers. With all modules loaded, that takes almost half
 * of a worker's CPU time.
 */
const WORKER_FLAGS = [
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=300',
  '--heap-growing-percent=100',
  '--min-semi-space-size=32',
  '--single-threaded-gc',
  '--no-memory-reducer',
];

const FRESH_SEED = { ARCHIPELAGO_TEST_SEED: process.env['ARCHIPELAGO_TEST_SEED'] ?? String(randomInt(1e9)) };

/**
 * Projects of one group share its workers, and groups run one after the other. System tests often wait for daemons, so
 * three workers keep two cores busy.
 */
const GROUPS = {
  fast: { maxWorkers: 2, sequence: { groupOrder: 1 } },
  system: { maxWorkers: 3, sequence: { groupOrder: 2 } },
  long: { maxWorkers: 2, sequence: { groupOrder: 3 } },
};

type Tier = keyof typeof GROUPS;
type Options = NonNullable<ViteUserConfig['test']>;

/** Node loads the sources as it does in production, which is much cheaper than Vite's module runner. */
const NATIVE: Options = { execArgv: WORKER_FLAGS, experimental: { viteModuleRunner: false, nodeLoader: false } };
const ON_CEPH: Options = { ...NATIVE, env: { ARCHIPELAGO_TEST_STORE: 'rados' } };

function project(name: string, group: Tier, include: string[], options: Options) {
  const env = { ...options.env, ARCHIPELAGO_TEST_TIER: group };
  return { extends: true, test: { name, include, ...options, env, ...GROUPS[group] } } as const;
}

function tier(name: Tier, files: string[], options: Options = {}) {
  const { plain, isolated } = splitIsolated(files);
  return [
    project(name, name, plain, { ...options, ...NATIVE }),
    project(`${name}-isolated`, name, isolated, { ...options, isolate: true }),
  ];
}

export default defineConfig({
  test: {
    reporters: ['default', './test/support/reporter.ts'],
    globalSetup: ['./test/support/global-setup.ts'],
    setupFiles: ['./test/support/setup.ts'],
    sequence: { sequencer: Sequencer },
    env: { PATH },
    // These timeouts only detect hangs. The machine may be busy.
    testTimeout: 15 * 60_000,
    hookTimeout: 15 * 60_000,
    projects: [
      ...tier('fast', FAST, { isolate: false }),
      ...tier('system', SYSTEM_UNSHARED),
      project('system-shared', 'system', SYSTEM_SHARED, { ...NATIVE, isolate: false }),
      project('system-ceph', 'system', SYSTEM_ON_CEPH, ON_CEPH),
      ...tier('long', LONG, { env: FRESH_SEED }),
      project('long-ceph', 'long', LONG_ON_CEPH, ON_CEPH),
      ...(process.env['ARCHIPELAGO_TEST_STORE'] === 'rados'
        ? [project('ownership-ceph', 'long', OWNERSHIP_ON_CEPH, ON_CEPH)]
        : []),
    ],
  },
});
