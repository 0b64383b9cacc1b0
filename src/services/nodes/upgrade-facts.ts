/**
 * Gathers the facts for `upgrade-changes.ts`. It needs no quorum, changes nothing, and lists no bucket in full. Every
 * source has the same deadline, and one that fails or misses it is reported as unchecked.
 */
import type { Output } from '../../api/admin.ts';
import { eligibleVoters } from '../../api/voters.ts';
import {
  ArchipelagoError,
  FEATURES,
  forEachBounded,
  plural,
  shortList,
  supports,
  withTimeout,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { findOptimizedPools } from '../../daemon/open-store.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { type BucketConcern, type IndexCaller, surveyBuckets } from '../../objects/control-process.ts';
import {
  type Registry,
  type Schedule,
  snapshotsOfSchedule,
  supportsLevel,
  type VolumeRecord,
} from '../../registry/index.ts';
import { findExcludedMembers } from '../accounts/excluded-members.ts';
import { targetAt } from '../backups/handlers.ts';
import type { Keyring } from '../backups/keyring.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { checkSnapshotNames, findLostNames, holdersAmong } from '../schedules/reused-names.ts';
import { findSplitAccountless, volumesOf } from '../schedules/selection.ts';
import { firstUnconfirmedId } from '../schedules/unconfirmed-recovery.ts';
import { isListed } from '../volumes/filters.ts';
import { planUpgrade, planWriteLog } from './upgrade.ts';
import { type CheckResult, listChanges, MAX_LISTED, type NodeFacts, type UpgradeFacts } from './upgrade-changes.ts';

const TIME_LIMIT_MS = 15_000;
const NODE_TIMEOUT_MS = 5000;
const PARALLEL_TARGETS = 2;
/** The prefix of the labels that each platform gives its volumes. */
const PLATFORMS = { Ganeti: 'ganeti.', Kubernetes: 'kubernetes/', OpenStack: 'openstack/', 'Proxmox VE': 'proxmox/' };

export interface UpgradeSources {
  readonly config: Pick<NodeConfig, 'clusterId' | 'store' | 'volume'>;
  readonly files: IndexCaller;
  readonly backupProcesses: BackupProcesses;
  readonly backupKeys: { readonly keyring: Pick<Keyring, 'readAll'> };
}

/** Resolves to null if the work has succeeded in time, and otherwise to the reason. */
type Attempt = (work: (signal: AbortSignal) => Promise<unknown>) => Promise<string | null>;

export async function surveyUpgrade(cluster: ClusterAccess, sources: UpgradeSources): Promise<Output<'upgradePlan'>> {
  const { registry } = cluster;
  const { config, files } = sources;
  if (supports(registry.level, 'oneWriter')) return { manyWriters: [], uncountedNodes: [], changes: [] };
  const isEncrypted = keyFileOf(config.store) !== undefined;
  const attempt = attemptsUntil(cluster, cluster.clock.nowMs() + TIME_LIMIT_MS);
  const { scheduled, ...volumes } = await scanVolumes(registry);
  const [{ oldDevices, ...writers }, members, nodes, buckets, lostNames, optimizedPools, targetKeys] =
    await Promise.all([
      planUpgrade(cluster, isEncrypted),
      checkMembers(registry, files, attempt),
      measureNodes(cluster),
      checkBuckets(registry, files, attempt),
      checkScheduleNames(registry, scheduled, sources, attempt),
      collect(attempt, "the flags of Ceph's pools", () => findOptimizedPools(config.store, config.clusterId)),
      collect(attempt, "this node's backup keys", async () => (isEncrypted ? listTargetKeys(registry, sources) : [])),
    ]);
  const plan = { ...writers, ...members, ...planWriteLog(registry.level, config) };
  const changes = listChanges({
    ...{ ...plan, ...volumes, oldDevices, nodes, buckets, lostNames, optimizedPools, targetKeys, isEncrypted },
    isRecoveryUnconfirmed: firstUnconfirmedId(registry) !== undefined,
    hasTrash: registry.trash().retentionMs > 0,
    eligibleVoters: eligibleVoters(registry.nodes().map(({ name, voter }) => ({ name, mayVote: voter }))).map(nameOf),
    targets: [...new Set(targetsOf(registry).map(({ location }) => location))],
    splitGroups: findSplitGroups(registry),
    damage: findDamage(registry),
  });
  return { ...plan, changes };
}

const nameOf = ({ name }: { readonly name: string }) => name;

function attemptsUntil({ clock }: ClusterAccess, deadlineMs: number): Attempt {
  const tooLate = `the check has reached its limit of ${TIME_LIMIT_MS / 1000} s`;
  return async (work) => {
    if (clock.nowMs() >= deadlineMs) return tooLate;
    const ending = new AbortController();
    try {
      await withTimeout(work(ending.signal), deadlineMs - clock.nowMs(), clock);
      return null;
    } catch (error) {
      const { code, message } = ArchipelagoError.from(error, 'the check has failed');
      return code === 'timeout' ? tooLate : message;
    } finally {
      ending.abort(new ArchipelagoError('cancelled', 'the check has ended'));
    }
  };
}

async function collect(attempt: Attempt, subject: string, find: () => Promise<string[]>): Promise<CheckResult> {
  let affected: string[] = [];
  const problem = await attempt(async () => (affected = await find()));
  return { affected, unchecked: problem === null ? [] : [`${subject}: ${problem}`] };
}

/** Keeps an abandoned survey from making further calls. */
const untilAborted = (files: IndexCaller, signal: AbortSignal) =>
  (async (name, request) => {
    signal.throwIfAborted();
    return files(name, request);
  }) as IndexCaller;

async function checkMembers(registry: Registry, files: IndexCaller, attempt: Attempt) {
  let excludedMembers: Awaited<ReturnType<typeof findExcludedMembers>> = [];
  const problem = await attempt(async (signal) => {
    excludedMembers = await findExcludedMembers(registry, untilAborted(files, signal));
  });
  if (problem !== null) return { excludedMembers: null };
  return excludedMembers.length === 0 ? {} : { excludedMembers };
}

async function measureNodes(cluster: ClusterAccess): Promise<NodeFacts[]> {
  const nodes = cluster.registry.nodes();
  const outcomes = await cluster.atNodes(nodes.map(nameOf), 'measure', () => ({}), NODE_TIMEOUT_MS);
  return nodes.map(({ name, version }, place) => {
    const outcome = outcomes[place]!;
    if (!supportsLevel(version, FEATURES.clearTextReaders)) return { name, problem: `runs ${version}` };
    return 'error' in outcome ? { name, problem: 'no response' } : { name, ...outcome.value };
  });
}

async function checkBuckets(
  registry: Registry,
  files: IndexCaller,
  attempt: Attempt,
): Promise<UpgradeFacts['buckets']> {
  const found = new Map<BucketConcern | 'unreadable', { affected: string[]; count: number }>();
  const survey = (signal: AbortSignal) =>
    surveyBuckets(untilAborted(files, signal), (concern, path) => {
      const tally = found.get(concern) ?? { affected: [], count: 0 };
      found.set(concern, tally);
      if (++tally.count <= MAX_LISTED) tally.affected.push(path);
    });
  // A request would create the index.
  const problem = registry.table() === null ? null : await attempt(survey);
  const unreadable = found.get('unreadable');
  const unchecked = [
    ...(problem === null ? [] : [`some or all buckets: ${problem}`]),
    ...(unreadable ? [`${plural(unreadable.count, 'unreadable bucket')}: ${shortList(unreadable.affected)}`] : []),
  ];
  const resultOf = (concern: BucketConcern): CheckResult => {
    const { affected = [], count = 0 } = found.get(concern) ?? {};
    return { affected: affected.toSorted(), count, unchecked };
  };
  return {
    staleShare: resultOf('staleShare'),
    unmarkedShare: resultOf('unmarkedShare'),
    trashReaders: resultOf('trashReaders'),
    trashVersioning: resultOf('trashVersioning'),
    segments: resultOf('segments'),
    addressPolicy: resultOf('addressPolicy'),
    takenName: resultOf('takenName'),
  };
}

async function scanVolumes(registry: Registry) {
  const [scheduled, paddedVolumes, platforms] = [[] as VolumeRecord[], [] as string[], new Set<string>()];
  let hasVolumes = false;
  await visitInSlices(registry.sortedRecords(), (record) => {
    if (record.scheduled !== undefined) scheduled.push(record);
    if (record.kind !== 'volume' || !isListed(record)) return;
    hasVolumes = true;
    const { name, labels } = record;
    if ([name, ...Object.values(labels)].some((text) => text !== text.trim())) paddedVolumes.push(`'${name}'`);
    for (const [platform, prefix] of Object.entries(PLATFORMS))
      if (Object.keys(labels).some((key) => key.startsWith(prefix))) platforms.add(platform);
  });
  return { scheduled, paddedVolumes, platforms: [...platforms].sort(), hasVolumes };
}

/** Only its target has the names that a backup schedule has covered. */
async function checkScheduleNames(
  registry: Registry,
  scheduled: readonly VolumeRecord[],
  { backupProcesses }: UpgradeSources,
  attempt: Attempt,
): Promise<CheckResult> {
  const [affected, unread] = [[] as string[], [] as string[]];
  const add = (schedule: Schedule, names: readonly string[]) => {
    for (const name of names) affected.push(`${name} (schedule ${schedule.name})`);
  };
  const labelled = [...registry.schedules.values()].filter(({ all }) => !all);
  const byLocation = Map.groupBy(labelled, ({ target }) => target?.location ?? null);
  await forEachBounded(byLocation, PARALLEL_TARGETS, async ([location, schedules]) => {
    if (location === null) {
      for (const each of schedules)
        add(each, checkSnapshotNames(registry, each, snapshotsOfSchedule(scheduled, each.scheduleId)).lostNames);
      return;
    }
    const problem = await attempt(async (signal) => {
      const { backups } = await backupProcesses.run('list', { target: targetAt(location) }, { signal });
      for (const each of schedules) {
        const own = backups.filter(({ schedule }) => schedule?.id === each.scheduleId);
        const named = [...new Set(own.map(({ volume }) => volume))].flatMap((name) => registry.byName(name) ?? []);
        add(each, findLostNames(own, holdersAmong(named, each)));
      }
    });
    if (problem !== null) unread.push(`${location} (${problem})`);
  });
  return { affected: affected.sort(), unchecked: unread.length === 0 ? [] : [`the backups in ${shortList(unread)}`] };
}

function findSplitGroups(registry: Registry): string[] {
  return [...registry.schedules.values()].flatMap((schedule) => {
    if (schedule.groupBy === undefined) return [];
    const apart = findSplitAccountless(volumesOf(registry, schedule), schedule.groupBy);
    return apart.map(({ name }) => `${name} (schedule ${schedule.name})`);
  });
}

function targetsOf({ schedules, standby }: Registry) {
  return [...schedules.values(), standby].flatMap((each) => each?.target ?? []);
}

/** A key outlasts its schedule, and may then be the last one of its target. */
async function listTargetKeys(registry: Registry, { backupKeys }: UpgradeSources): Promise<string[]> {
  const ids = (await backupKeys.keyring.readAll()).flatMap((file) => MasterKey.parse(file)?.id ?? []);
  const locations = new Map(ids.map((id) => [id, 'no schedule']));
  for (const { id, location, encrypted } of targetsOf(registry)) if (encrypted) locations.set(id, location);
  return Array.from(locations, ([id, location]) => `${id}.master (${location})`).sort();
}

/** A read records a damaged block long before a scrub names what uses it. */
function findDamage(registry: Registry): CheckResult {
  const blocks = registry.damageInUse().length;
  if (blocks === 0) return { affected: [] };
  const { last, running } = registry.scrub();
  const findings = [last?.findings, running?.progress.findings].flatMap((each) => each ?? []);
  const names = [...new Set(findings.flatMap(({ damaged }) => damaged.map(({ kind, name }) => `${kind} ${name}`)))];
  if (names.length === 0) return { affected: [`${plural(blocks, 'block')}, whose users \`scrub run\` names`] };
  return { affected: names, count: Math.max(names.length, ...findings.map(({ damagedCount }) => damagedCount)) };
}
