/**
 * Plans which leftover volumes and snapshots a clean-up moves to the trash. A dry run reports the plan, and the real
 * run executes it.
 *
 * A **version** identifies the root of a map. A **witness** is a version whose data has also been elsewhere: that of a
 * restore or a drill when it appeared, or that of a last backup. It is the root of a snapshot, whose blocks no write
 * changes in place, so a volume with that version has its data.
 *
 * Invariant: a volume goes only if it has the version of a witness, and a backup or a successor still exists.
 */
import type { Leftover } from '../../api/standby-cleanup.ts';
import { type Evidence, judge, lastCopy } from './last-copy.ts';

/** The version of a map without blocks. */
export const EMPTY_VERSION = '';

export interface Witness {
  readonly version: string;
  readonly sizeBytes: number;
  /** The volume's snapshots above this id may have other writes. It is 0 for a restore or a drill. */
  readonly lastSnapshotId: number;
  /** Set for a backup that the other site has not continued. No successor has its writes. */
  readonly backup?: string;
}

interface LeftoverFacts {
  readonly id: number;
  readonly name: string;
  readonly origin: Leftover['origin'];
  /** Why it stays, whatever its data is. */
  readonly obstacle: string | null;
  /** The versions whose data it has. */
  readonly versions: readonly string[];
  /** True if a volume in service or a followed replica continues it. */
  readonly hasSuccessor: boolean;
  /** The backup ids and handles under which a target may hold it or its source. */
  readonly backupKeys: readonly string[];
}

export interface VolumeFacts extends LeftoverFacts {
  readonly sizeBytes: number;
  readonly isPromoted: boolean;
  readonly witnesses: readonly Witness[];
  /** They are listed only if the volume goes. */
  readonly snapshots: readonly SnapshotFacts[];
}

export interface SnapshotFacts extends LeftoverFacts {
  readonly source: 'restore' | 'schedule' | 'user';
  /** The name of its volume, if that exists. */
  readonly volumeName: string | null;
  readonly clones: readonly { readonly id: number; readonly name: string }[];
}

export interface CleanupFacts {
  readonly volumes: readonly VolumeFacts[];
  /** The snapshots that are leftovers without their volumes. */
  readonly snapshots: readonly SnapshotFacts[];
  /** The backup ids and handles that the target has. */
  readonly backups: ReadonlySet<string>;
}

export interface CleanupRequest {
  readonly discard: ReadonlySet<string>;
  readonly acceptLoss: boolean;
}

export interface CleanupStep {
  readonly id: number;
  readonly state: 'planned' | 'spared';
  readonly reason: string | null;
  /** Set if it may be a last copy. `refused` is a discard without `acceptLoss`. */
  readonly loss: 'avoided' | 'refused' | 'accepted' | null;
}

/** Returns all volumes before the snapshots, which depend on them. */
export function planCleanup(facts: CleanupFacts, request: CleanupRequest): CleanupStep[] {
  const { backups } = facts;
  const snapshots = facts.snapshots.map((snapshot) => ({ snapshot, evidence: findSurvivor(snapshot, backups) }));
  const steps = facts.volumes.map((volume) => {
    const { evidence, lastSnapshotId } = examineVolume(volume, backups);
    const step = decide(volume, evidence, [volume.name], request);
    for (const snapshot of step.state === 'planned' ? volume.snapshots : []) {
      const isInVolume = snapshot.source !== 'restore' && volume.versions.includes(snapshot.versions[0]!);
      const own = examineSnapshot(snapshot, lastSnapshotId, backups);
      snapshots.push({ snapshot, evidence: isInVolume ? evidence : own });
    }
    return step;
  });
  const removed = new Set(steps.filter(({ state }) => state === 'planned').map(({ id }) => id));
  for (const { snapshot, evidence } of snapshots.toSorted((a, b) => (a.snapshot.name < b.snapshot.name ? -1 : 1))) {
    const clone = snapshot.clones.find(({ id }) => !removed.has(id));
    const obstacle = clone ? `it is the origin of '${clone.name}'` : snapshot.obstacle;
    steps.push(decide({ id: snapshot.id, obstacle }, evidence, [snapshot.name, snapshot.volumeName], request));
  }
  return steps;
}

function decide(
  { id, obstacle }: Pick<LeftoverFacts, 'id' | 'obstacle'>,
  evidence: Evidence,
  names: readonly (string | null)[],
  { discard, acceptLoss }: CleanupRequest,
): CleanupStep {
  if (obstacle !== null) return { id, state: 'spared', reason: obstacle, loss: null };
  const isDiscarded = names.some((name) => name !== null && discard.has(name));
  const verdict = judge(evidence, isDiscarded && acceptLoss);
  if (!verdict.remove && isDiscarded) return { id, state: 'spared', reason: verdict.reason, loss: 'refused' };
  if (!verdict.remove) {
    const reason = `${verdict.reason}; --discard with --i-accept-loss removes it anyway`;
    return { id, state: 'spared', reason, loss: 'avoided' };
  }
  const { proof } = verdict;
  if (proof.kind === 'accepted-loss')
    return { id, state: 'planned', reason: `${proof.reason}, and is discarded`, loss: 'accepted' };
  return {
    id,
    state: 'planned',
    reason: proof.kind === 'backup' ? `backup ${proof.key} has its data` : null,
    loss: null,
  };
}

function examineVolume(volume: VolumeFacts, backups: ReadonlySet<string>) {
  const { versions, sizeBytes, witnesses } = volume;
  const equal = witnesses.filter((each) => versions.includes(each.version) && each.sizeBytes === sizeBytes);
  const candidates = equal.map(({ backup, lastSnapshotId }) => ({
    evidence: backup === undefined ? findSurvivor(volume, backups) : findBackup(backup, backups),
    lastSnapshotId,
  }));
  const proven = candidates.find(({ evidence }) => evidence.kind !== 'last-copy');
  if (proven !== undefined) return proven;
  if (versions.includes(EMPTY_VERSION)) return { evidence: { kind: 'empty' } as const, lastSnapshotId: 0 };
  return candidates[0] ?? { evidence: lastCopy(describeWrites(volume)), lastSnapshotId: 0 };
}

function examineSnapshot(snapshot: SnapshotFacts, lastSnapshotId: number, backups: ReadonlySet<string>): Evidence {
  const evidence = findSurvivor(snapshot, backups);
  if (evidence.kind !== 'last-copy' || snapshot.source === 'restore') return evidence;
  if (snapshot.id > lastSnapshotId) return lastCopy('it has writes that its volume no longer has');
  return snapshot.source === 'schedule' ? { kind: 'expiring' } : evidence;
}

function findBackup(key: string, backups: ReadonlySet<string>): Evidence {
  if (backups.has(key)) return { kind: 'backup', key };
  return lastCopy(`it may have writes that only backup ${key} had, and that was not found`);
}

/** An unwritten copy is a leftover only while its source exists, here or in the target. */
function findSurvivor(leftover: VolumeFacts | SnapshotFacts, backups: ReadonlySet<string>): Evidence {
  const { origin, versions, hasSuccessor, backupKeys } = leftover;
  if (versions.includes(EMPTY_VERSION)) return { kind: 'empty' };
  if (hasSuccessor) return { kind: 'successor' };
  const doubt = (cause: string) => lastCopy(`${cause}, so it may be the last copy`);
  if ('isPromoted' in leftover && leftover.isPromoted && origin === 'restored')
    return doubt('it was promoted here, and the followed schedule has no successor of it');
  if (backupKeys.some((key) => backups.has(key))) return { kind: 'source' };
  if ('source' in leftover && leftover.source !== 'restore') return doubt('no backup of it was found in the target');
  if (origin === 'replaced' && 'witnesses' in leftover) return doubt('neither its successor nor its backup was found');
  return doubt('no backup of its source was found in the target');
}

function describeWrites({ origin, witnesses }: VolumeFacts): string {
  if (witnesses.length === 0) return 'it has no record that shows whether it was written';
  if (witnesses.some(({ lastSnapshotId }) => lastSnapshotId > 0)) return 'it has diverged writes that no backup holds';
  return origin === 'drill' ? 'it was written in the drill' : 'it was written since its restore';
}
