/**
 * The name of a test file gives its tier: `*.system.test.ts`, `*.long.test.ts`, or else the fast tier. This file adds
 * what runs a second time. docs/design/testing.md says what each tier may require.
 */
import { globSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';

export const ROOT = resolve(import.meta.dirname, '..');

/** The test files that patterns below `test/` match. A pattern that matches nothing is an error. */
function files(...patterns: readonly string[]): string[] {
  return patterns.flatMap((pattern) => {
    const found = globSync(`test/${pattern}.test.ts`, { cwd: ROOT }).sort();
    if (found.length === 0) throw new Error(`test/tiers.ts: no test file matches '${pattern}'`);
    return found;
  });
}

const without = (all: readonly string[], excluded: readonly string[]) => all.filter((file) => !excluded.includes(file));

const containing = (all: readonly string[], ...patterns: RegExp[]) =>
  all.filter((file) => {
    const source = readFileSync(resolve(ROOT, file), 'utf8');
    return patterns.some((pattern) => pattern.test(source));
  });

export const FAST = without(files('**/*'), files('**/*.{system,long}'));

/** Only Vite's module runner can replace a module or its exports, and load TSX. */
const NEEDS_VITE = /vi\.(?:mock|doMock)\(|import \* as (\w+) .*spyOn\(\1,|from '[^']+\.tsx'/s;
/** Fake timers would also count and run the timers that work from an earlier file still sets. */
const MEASURES_PROCESS = /memoryUsage|getActiveResources|setFlagsFrom|useFakeTimers/;

/** An isolated file runs in a process of its own, under Vite's module runner and with V8's default flags. */
export function splitIsolated(all: readonly string[]): { plain: string[]; isolated: string[] } {
  const isolated = containing(all, NEEDS_VITE, MEASURES_PROCESS);
  return { plain: without(all, isolated), isolated };
}

/** They run with ARCHIPELAGO_TEST_STORE=rados, each file on a Ceph cluster of its own. */
export const SYSTEM_ON_CEPH = files('e2e/rados/*.system');
export const SYSTEM = without(files('**/*.system'), SYSTEM_ON_CEPH);

/** The tests of these folders run within their process, unless they use a tool or another release. */
const IN_PROCESS = files(
  '{backup,cluster,mapper,object-client,objects,raft,recovery,registry,services,volume}/**/*.system',
  'chaos/recorded-seeds/*.system',
  'gateway/{rights,s3,sequences,swift}/*.system',
);
export const NEEDS_HOST = /\b(requireTools|previousRelease|previousLauncher)\(/;
/** They share workers, as the files of the fast tier do, which saves loading and optimizing the sources for each. */
export const SYSTEM_SHARED = without(IN_PROCESS, containing(IN_PROCESS, NEEDS_HOST, NEEDS_VITE, MEASURES_PROCESS));
export const SYSTEM_UNSHARED = without(SYSTEM, SYSTEM_SHARED);

const HAS_PROPERTIES = /from 'fast-check'/;
const HAS_LONG_TESTS = /\/long-only\.ts'/;

/** Property tests run here a second time, with a fresh seed. So do the files with `longOnly` tests. */
export const LONG = [
  ...without(files('**/*.long'), files('e2e/rados/*')),
  ...containing([...FAST, ...SYSTEM], HAS_PROPERTIES, HAS_LONG_TESTS),
];

export const LONG_ON_CEPH = files(
  'e2e/rados/*.long',
  // These also run on the file store.
  'e2e/faults/lost-lease.*',
  'e2e/nbd/guest-trim.*',
  'e2e/objects/operator-clones.*',
  'e2e/objects/pithos-cluster.*',
  'e2e/objects/versions-and-quotas.*',
  'e2e/recovery/lost-*',
  'e2e/s3/clients.*',
  'e2e/sync/delta.*',
  'e2e/sync/sharing.*',
  'e2e/volumes/usage.*',
).concat(containing(SYSTEM_ON_CEPH, HAS_LONG_TESTS));

/** What `npm run test:rados` adds to the two lists for Ceph. */
export const OWNERSHIP_ON_CEPH = files(
  'e2e/cluster/failover.*',
  'e2e/faults/{migration,node,data-process,index-process,commands,killed-cluster}.*',
  'e2e/platforms/qemu-migration.*',
  'e2e/recovery/restored-nodes.*',
  'e2e/volumes/{snapshots,diff}.*',
);
