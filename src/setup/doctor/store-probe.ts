/**
 * The job of `checkStore`. If root starts it, it switches to the node's user, so that it has the same access to the
 * store as the node.
 */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { checkFileStore, countsWarnings, findKeyring, RadosInspector } from '../../blocker/index.ts';
import { systemClock } from '../../daemon/clock.ts';
import { jobServer } from '../../daemon/job/serve.ts';
import { nfsMountOf } from '../../daemon/nfs-mount.ts';
import { radosLocation } from '../../daemon/open-store.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { becomeUser, isRoot } from '../../daemon/users.ts';
import { quoted } from '../../terminal/text.ts';
import {
  cephFailure,
  checkKeyringMode,
  checkMessageCap,
  checkPool,
  describeVersions,
  type RadosLocation,
  shareWith,
} from './ceph-checks.ts';
import { checkChecksums } from './checksum-check.ts';
import { checkClasses } from './class-checks.ts';
import { AS_NODE_USER, error, note, remedyOf, sentence, unchecked } from './findings.ts';
import { checkDelegations, checkNfsNeighbors, checkNfsOptions } from './nfs-checks.ts';
import { type ProbeRequest, STORE_PROBE_JOB } from './store-checks.ts';
import { checkKey } from './store-key-checks.ts';

type FileStore = Extract<ProbeRequest['config']['store'], { kind: 'file' }>;

interface Probe extends ProbeRequest {
  readonly waitingFor: (step: string) => void;
  readonly report: (...findings: Finding[]) => void;
  readonly reportOutage: (finding: Finding) => void;
  readonly reportUnusable: (finding: string, remedy: string) => void;
}

export const serveStoreProbe = jobServer(STORE_PROBE_JOB, async (request, { notify }) => {
  const { store, clusterId } = request.config;
  const report = (...findings: Finding[]) => notify('found', findings);
  const reportOutage = (finding: Finding) => notify('unusable', finding);
  const reportUnusable = (finding: string, remedy: string) =>
    reportOutage(error('store', finding, 'The node cannot use its store.', remedy));
  const probe: Probe = {
    ...request,
    report,
    reportOutage,
    reportUnusable,
    waitingFor: (step) => notify('waitingFor', step),
  };
  try {
    // A process that has changed its user cannot open this file.
    const isShared = store.kind === 'file' && store.sharedDirectory;
    const mountStatistics = isShared ? await open('/proc/self/mountstats') : null;
    if (isRoot()) becomeUser(request.owner);
    if (store.kind === 'file') await probeDirectory(store, mountStatistics, probe);
    await mountStatistics?.close();
    if (store.kind === 'rados') await probeCeph(radosLocation(store, clusterId), probe);
  } catch (cause) {
    const { message } = ArchipelagoError.from(cause, 'checking the store');
    report(unchecked(store.kind === 'rados' ? 'ceph' : 'store', 'The store', sentence(message), AS_NODE_USER));
  }
});

/**
 * Returns true if the node's user has the access. Throws if this process is another user and is denied, which proves
 * nothing about the node.
 */
function hasAccess(path: string, mode: number, uid: number): boolean {
  try {
    accessSync(path, mode);
    return true;
  } catch (cause) {
    if (isSystemError(cause, 'ENOENT')) return true;
    if (process.getuid?.() !== uid) throw cause;
    return false;
  }
}

async function probeDirectory(
  { directory, sharedDirectory }: FileStore,
  mountStatistics: FileHandle | null,
  probe: Probe,
): Promise<void> {
  const { nodeCount, waitingFor, report, reportUnusable } = probe;
  const [{ clusterId }, { uid }] = [probe.config, probe.owner];
  waitingFor(`the store in ${directory}`);
  if (!hasAccess(directory, constants.R_OK | constants.W_OK | constants.X_OK, uid)) {
    const remedy =
      `Check that it is mounted for writing, and that user ${uid} owns it and can enter its parents: ` +
      `\`namei -l ${quoted(directory)}\`.`;
    return reportUnusable(`The node's user (${uid}) cannot write to the store in ${directory}.`, remedy);
  }
  try {
    await checkFileStore(directory, clusterId);
  } catch (thrown) {
    const cause = thrown as ArchipelagoError;
    return reportUnusable(sentence(cause.message), remedyOf(cause, 'Check its disk or mount.'));
  }
  await probeKey(probe);
  report(...(await checkChecksums(directory)));
  const nfs = await nfsMountOf(directory);
  if (nfs !== null) report(...checkNfsOptions(nfs, sharedDirectory));
  if (nfs !== null && sharedDirectory) report(...checkNfsNeighbors(nfs, nodeCount));
  if (nfs !== null && mountStatistics !== null) report(...(await checkDelegations(nfs, directory, mountStatistics)));
  if (sharedDirectory || !existsSync(directory) || countsWarnings(directory)) return;
  report(
    note(
      'store',
      `The store in ${directory} is not on ext4 with Linux 5.9 or later.`,
      'If its disk fails a write and the whole node dies before the next flush, that loss can go unreported.',
      'Give the store a file system of its own, which no other program syncs.',
    ),
  );
}

async function probeKey(probe: Probe): Promise<void> {
  const file = keyFileOf(probe.config.store);
  try {
    if (file !== undefined) hasAccess(file, constants.R_OK, probe.owner.uid);
  } catch (cause) {
    const { message } = ArchipelagoError.from(cause, `reading ${file}`);
    return probe.report(unchecked('store-key', 'The key of the store', sentence(message), AS_NODE_USER));
  }
  for (const found of await checkKey(probe)) (found.severity === 'error' ? probe.reportOutage : probe.report)(found);
}

async function probeCeph(location: RadosLocation, probe: Probe): Promise<void> {
  const { config, waitingFor, report } = probe;
  waitingFor("Ceph's monitors");
  if (!probeCephFiles(location, probe)) return;
  const onBlocklisted = () => undefined; // The operation fails with its own error.
  try {
    const ceph = await RadosInspector.connect({ ...location, onBlocklisted }, systemClock);
    report(describeVersions(await ceph.versions()));
    const osds = await ceph.osdCount();
    for (const pool of await ceph.pools()) report(...checkPool(pool, pool.name === location.mapsPool, osds));
    // A single OSD waits for no replica.
    if (osds > 1) report(...checkMessageCap(await ceph.clientMessageCap()));
    waitingFor("Ceph's OSDs");
    await ceph.checkAccess();
    report(...(await checkClasses(ceph, osds, systemClock)));
    await probeKey(probe);
  } catch (cause) {
    report(...cephFailure(ArchipelagoError.from(cause, 'checking Ceph'), location, config.file));
  }
}

/** Returns false if the node's user cannot read Ceph's configuration or keyring. librados reports a missing file. */
function probeCephFiles({ confFile, user }: RadosLocation, { owner, report }: Probe): boolean {
  const { uid, gid } = owner;
  const isReadable = (file: string, remedy: string) => {
    if (hasAccess(file, constants.R_OK, uid)) return true;
    report(
      error(
        'keyring',
        `The node's user (${uid}) cannot read ${file}.`,
        'The node cannot connect to Ceph when it starts.',
        remedy,
      ),
    );
    return false;
  };
  if (!isReadable(confFile, `Give that user access to the file and its parents: \`namei -l ${quoted(confFile)}\`.`))
    return false;
  const keyring = statSync(confFile, { throwIfNoEntry: false }) === undefined ? null : findKeyring(confFile, user);
  if (keyring === null) return true;
  report(...checkKeyringMode(keyring, statSync(keyring), owner));
  return isReadable(keyring, `Run \`${shareWith(gid, keyring)}\`.`);
}
