/** Which test files belong to which tier. docs/design/testing.md says what each tier may require. */
import { globSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';

export const ROOT = resolve(import.meta.dirname, '..');

/**
 * The test files that patterns below `test/` match. A pattern that matches nothing is an error, so a renamed file
 * cannot change its tier unnoticed.
 */
function files(...patterns: readonly string[]): string[] {
  return patterns.flatMap((pattern) => {
    const found = globSync(`test/${pattern}.test.ts`, { cwd: ROOT }).sort();
    if (found.length === 0) throw new Error(`test/tiers.ts: no test file matches '${pattern}'`);
    return found;
  });
}

const without = (all: readonly string[], ...excluded: readonly (readonly string[])[]) =>
  all.filter((file) => !excluded.flat().includes(file));

const MAIN_JOB = files('e2e/main-job');

const LONG_ONLY_ON_CEPH = files('e2e/rados-{ceph-18,damage,faults,full,lost-osd,notes,rbd,stalled-osd}');

/** They run with ARCHIPELAGO_TEST_STORE=rados, each file on a Ceph cluster of its own. */
export const SYSTEM_ON_CEPH = without(files('e2e/rados-*'), LONG_ONLY_ON_CEPH);

const LONG_ONLY = [
  ...files('chaos/cloud-full', 'nfs/*'),
  ...files('e2e/soak-*', 'e2e/{containers,older-versions,qemu-migration,sync-delta}', 'chaos/fresh-seeds/*'),
  // They build the Debian package, or boot hosts with systemd.
  ...files('e2e/{debian-package*,host-setup*,journal,kubernetes-pods,operating,systemd*}'),
  ...files('e2e/ganeti-{guide,story}'),
  // Loops of faults, and the slowest files of features that CI also tests elsewhere. CI has no time for them.
  ...files(
    'e2e/faults-{commands,data-process,index-process,killed-cluster,migration,node}',
    'e2e/{bad-input,first-writes,host-device-drivers,images,membership,platforms,reconnecting,restored-nodes,shared-directory}',
    'e2e/{binding-upgrade,doctor-*,erasure-coding,full-store-upgrade,object-repair-stores,readme,recipes}',
    'e2e/{deduplication,image-clones,pithos-cluster,s3-sync,scrub-faults,upgraded-objects,versions-and-quotas}',
    'blocker/file-{read-helper,variants}',
    'e2e/dashboard-{groups-and-limits,jobs,nodes,pages,space,volume-states}',
    'e2e/{dashboard-backups,schedule-faults}',
    'e2e/learner-{links,requests}',
    'e2e/voters',
    'e2e/common-socket',
    'e2e/{events-history,gc-resume,multipart,s3-faults,s3-memory,token-recovery,usage-faults}',
    'e2e/backup-{faults,remote}',
    'e2e/{hot-regions,unfinished-work}',
    'e2e/{full-store-seals,leader-record,lost-quorum}',
    'e2e/{nbd-lifecycle,throttled-clients}',
    'e2e/{dashboard-trash,trash-faults}',
    'e2e/{bad-start,ganeti,images-formats}',
    'e2e/{s3-applications,sync-clients}',
    'e2e/{dashboard-access,dashboard-overview,host-devices,install,kubernetes,usage}',
    'e2e/{dashboard-volumes,file-disks,jobs,nbd-backup-tools,new-addresses,object-monitoring}',
    'e2e/{large-objects,open-files,pithos,reloading,s3-web}',
    'gateway/cli/transfer',
    'mapper/core/id-set',
    'node/local/{commands,slow-up}',
    'support/reporter',
    'blocker/file-gluster',
    'gateway/rights/{all-clients,planted}',
    'chaos/recorded-seeds/{command,fleet}',
    'integrations/ganeti/{cleanup,unreachable-node}',
    'integrations/origins',
    'raft/catch-up',
    'volume/random-operations',
  ),
];

const NOT_FAST = [
  ...without(files('e2e/*'), MAIN_JOB),
  ...files(
    'blocker/file-{remount,space,write-back}',
    'chaos/recorded-seeds/*',
    'docs/{alerts,grafana}',
    'gateway/cli/{attaching-qemu,transfer-qcow2}',
    'integrations/ganeti/provider',
    'gateway/admin/tls',
    'gateway/nbd/{client-probe,clients,unresponsive-clients}',
    'node/local/{process-threads,up-as-root}',
    'node/backup/target-checks',
    'node/front/units',
    'registry/released',
  ),
  // These need no tool, but are too slow for the fast tier.
  ...files(
    'backup/interleavings',
    'blocker/file-simulated',
    'chaos/{cloud,damage,file-client,fleet,ownership-randomized,replay}',
    'gateway/cli/{account,commands,surroundings,usage}',
    'gateway/rights/matrix',
    'gateway/swift/upload-faults',
    'integrations/csi/{controller,node}',
    'net/{faults,lifecycle}',
    'node/local/{new-cluster,up}',
    'object-client/sync-shuffles',
    'objects/multipart/index',
    'volume/{full-store,model}',
  ),
];

export const SYSTEM = without(NOT_FAST, SYSTEM_ON_CEPH, LONG_ONLY, LONG_ONLY_ON_CEPH);
export const FAST = without(files('**/*'), NOT_FAST, LONG_ONLY);

const containing = (all: readonly string[], pattern: RegExp) =>
  all.filter((file) => pattern.test(readFileSync(resolve(ROOT, file), 'utf8')));

/** These replace modules or measure their process. The other files of the fast tier share processes and imports. */
export const FAST_ISOLATED = containing(FAST, /vi\.mock\(|memoryUsage|getActiveResources|setFlagsFrom|\/proc\/self/);
export const FAST_SHARED = without(FAST, FAST_ISOLATED);

const PROPERTY_TESTS = containing([...FAST, ...SYSTEM], /from 'fast-check'/);

/** Property tests run here a second time, with a fresh seed. */
export const LONG = [...LONG_ONLY, ...PROPERTY_TESTS];

export const LONG_ON_CEPH = [
  ...LONG_ONLY_ON_CEPH,
  // These also run on the file store.
  ...files('e2e/lost-*', 'e2e/{pithos-cluster,s3-clients,sharing,sync-delta,usage,versions-and-quotas}'),
];

/** What `npm run test:rados` adds to the two lists for Ceph. */
export const OWNERSHIP_ON_CEPH = files(
  'e2e/faults-{migration,node,data-process,index-process,commands,killed-cluster}',
  'e2e/{failover,restored-nodes,snapshots,diff,qemu-migration}',
);
