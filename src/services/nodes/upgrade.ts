/**
 * Finishes an upgrade. The one-writer rule starts with feature level 8, and its refusals are final, so the command that
 * raises the level also exempts the volumes that have several writers at that time.
 */
import type { Output } from '../../api/admin.ts';
import type { Input } from '../../api/handlers.ts';
import { ArchipelagoError, FEATURES, shortList, supports, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { MemberOperations } from '../../cluster/membership/member-operations.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { LATEST_LEVEL, type Schedule, supportsLevel, type VolumeRecord } from '../../registry/index.ts';
import { lacksConsent } from '../schedules/plain-targets.ts';

/** So many ids fit into one registry command. */
const MAX_IDS_AT_RAISE = 3000;
const SURVEY_TIMEOUT_MS = 5000;
/** The slots of a node's write logs take up to this many times `volume.writeLogBytes`. */
const LOG_SPACE_FACTOR = 4;

/** Needs no quorum. */
export async function planUpgrade(cluster: ClusterAccess, isEncrypted: boolean) {
  const { records, uncountedNodes, oldDevices } = await surveyClients(cluster);
  const plainSchedules = findPlainSchedules(cluster, isEncrypted).map(({ name }) => name);
  return {
    manyWriters: listOf(records),
    uncountedNodes,
    oldDevices,
    ...(plainSchedules.length > 0 && { plainSchedules }),
  };
}

export function planWriteLog(
  level: number,
  { store, volume }: Pick<NodeConfig, 'store' | 'volume'>,
): Pick<Output<'upgradePlan'>, 'writeLog'> {
  if (store.kind !== 'rados' || supports(level, 'writeLog')) return {};
  const maxBytesPerNode = LOG_SPACE_FACTOR * volume.writeLogBytes;
  return { writeLog: { pool: store.mapsPool, maxBytesPerNode, disabledBy: 'volume.writeLogBytes = 0' } };
}

export async function finishUpgrade(
  cluster: ClusterAccess,
  members: Pick<MemberOperations, 'finishUpgrade'>,
  { manyWriters: names, allowPlain }: Input<'finishUpgrade'>['body'],
  isEncrypted: boolean,
) {
  const { registry } = cluster;
  const named: VolumeRecord[] = [];
  for (const name of new Set(names)) named.push(await findVolume(cluster, name));
  const { records, uncountedNodes } = await surveyClients(cluster);
  const unresponsive = uncountedNodes.filter((node) => registry.node(node)?.alive);
  // The error for an older member comes first.
  if (unresponsive.length > 0 && registry.nodes().every(({ version }) => supportsLevel(version, LATEST_LEVEL)))
    throw new ArchipelagoError(
      'unavailable',
      `the writers at ${unresponsive.join(', ')} cannot be counted: no response`,
      {
        hint: 'the level is unchanged; repeat the command when `archipelago health` has no finding for that node',
      },
    );
  const manyWriters = listOf([...named, ...records]);
  const ids = manyWriters.map(({ id }) => Number(id) as VolumeId);
  if (ids.length > MAX_IDS_AT_RAISE)
    throw new ArchipelagoError(
      'conflict',
      `${ids.length} volumes need many writers, and an upgrade sets at most ${MAX_IDS_AT_RAISE}`,
      {
        hint: 'stop the clients of some, and run `archipelago volume writers NAME many` for those afterwards',
      },
    );
  if (isEncrypted) await cluster.barrier();
  const plain = findPlainSchedules(cluster, isEncrypted);
  if (plain.length > 0 && !allowPlain) throw undecidedTargets(plain);
  const { level } = await members.finishUpgrade(
    ids,
    plain.map(({ scheduleId }) => scheduleId),
  );
  const warnings = uncountedNodes.map(
    (node) => `node ${node} is down, so its writers were not counted; check the volumes that it shares with others`,
  );
  return { level, manyWriters, warnings };
}

function findPlainSchedules({ registry }: ClusterAccess, isEncrypted: boolean): Schedule[] {
  if (!isEncrypted || supports(registry.level, 'plainTargetConsent')) return [];
  return [...registry.schedules.values()].filter(lacksConsent).sort((one, other) => (one.name < other.name ? -1 : 1));
}

function undecidedTargets(schedules: readonly Schedule[]): ArchipelagoError {
  const names = shortList(schedules.map(({ name }) => `'${name}'`));
  return new ArchipelagoError('conflict', `the store is encrypted, but these schedules have plain targets: ${names}`, {
    hint:
      'the level is unchanged; run `archipelago schedule update NAME --to NEW_TARGET --key-file FILE` for each, ' +
      'or keep their targets with `archipelago cluster upgrade --finish --allow-plain`',
  });
}

async function findVolume(cluster: ClusterAccess, name: string): Promise<VolumeRecord> {
  const record = await cluster.find(name);
  if (record.kind === 'volume') return record;
  throw new ArchipelagoError('read-only', `'${record.name}' is not a volume`, { hint: 'only volumes have writers' });
}

/**
 * Finds the volumes with several attached clients that have written, the devices that version 0.7.0 has mapped, and the
 * nodes that may have further ones.
 */
async function surveyClients(cluster: ClusterAccess) {
  const { registry } = cluster;
  if (supports(registry.level, 'oneWriter')) return { records: [], uncountedNodes: [], oldDevices: [] };
  const nodes = cluster.members();
  const outcomes = await cluster.atNodes(nodes, 'stats', () => ({}), SURVEY_TIMEOUT_MS);
  const writers = new Map<VolumeId, number>();
  for (const { id, writingClients = 0 } of outcomes.flatMap((outcome) => ('error' in outcome ? [] : outcome.value)))
    writers.set(id, (writers.get(id) ?? 0) + writingClients);
  const isCounted = (node: string, place: number) =>
    !('error' in outcomes[place]!) && supportsLevel(registry.node(node)?.version ?? '', FEATURES.oneWriter);
  return {
    records: [...writers].flatMap(([id, count]) => (count > 1 && registry.byId(id)) || []),
    oldDevices: outcomes.flatMap((outcome, place) => {
      const ids = 'error' in outcome ? [] : outcome.value.flatMap(({ id, oldDevices }) => (oldDevices ? id : []));
      return registry.byIds(ids).map(({ name }) => `${name} at node ${nodes[place]}`);
    }),
    uncountedNodes: nodes.filter(
      (node, place) => !isCounted(node, place) && registry.volumesWithClientsAt(node).length > 0,
    ),
  };
}

function listOf(records: readonly VolumeRecord[]): { id: string; name: string }[] {
  const byId = new Map(records.map(({ id, name }) => [id, { id: String(id), name }]));
  return [...byId.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
}
