/**
 * Keeps the state that a revert or a shrink discards, as a snapshot in the trash.
 *
 * 1. The caller has checked that its change is allowed, so that a refusal leaves no entry.
 * 2. The owner takes a temporary snapshot, like that of an export. If this node crashes, its next start removes that.
 * 3. The snapshot moves to the trash, and only then does the caller make its change.
 *
 * A change that fails after that leaves an entry that expires like any other.
 */
import type { FormerStateView } from '../../api/volumes/volumes.ts';
import { ArchipelagoError, type Epoch, EXPORT_LABEL, withSuffix } from '../../base/index.ts';
import { type ClusterAccess, hadNoEffect } from '../../cluster/cluster-access.ts';
import { doubtOf, type VolumeRecord } from '../../registry/index.ts';
import { cleanUpInBackground } from './cleanup.ts';
import { removeRecord, removeVolume } from './removing.ts';
import { markSnapshot, syncMounts } from './synced-snapshots.ts';
import type { VolumeChange } from './volume-change.ts';

interface Terms {
  readonly permanent?: boolean | undefined;
  /** The undo that a dialog has promised. */
  readonly minRetentionMs?: number | undefined;
}

/** One instance serves all attempts of one request. */
export class FormerState {
  /** The fields that the response gains. */
  result: { formerState?: FormerStateView; warnings?: string[] } = {};
  private readonly cluster: ClusterAccess;
  private readonly command: 'revert' | 'shrink';
  private readonly terms: Terms;
  private readonly signal: AbortSignal;
  /** Under any later epoch, a client may have written since the snapshot. */
  private keptEpoch: Epoch | undefined;
  private namesTried = 0;

  constructor(cluster: ClusterAccess, command: 'revert' | 'shrink', terms: Terms, signal: AbortSignal) {
    this.cluster = cluster;
    this.command = command;
    this.terms = terms;
    this.signal = signal;
  }

  /** Throws `conflict` if the trash would keep less than the request demands. */
  isNeededFor(record: VolumeRecord): boolean {
    if (record.epoch === this.keptEpoch) return false;
    const { permanent, minRetentionMs = 0 } = this.terms;
    const retentionMs = permanent ? 0 : this.cluster.registry.trash().retentionMs;
    if ((doubtOf(record) === null ? retentionMs : 0) < minRetentionMs) {
      const message = `volume '${record.name}' is unchanged: the trash would not keep its former state long enough`;
      throw new ArchipelagoError('conflict', message, {
        hint: `check the retention of the trash, and start the ${this.command} again`,
      });
    }
    return retentionMs > 0;
  }

  /** Throws `stale-epoch` if the snapshot has given the volume an owner, so that the caller repeats its attempt. */
  async keep(change: VolumeChange): Promise<void> {
    const { record } = change;
    // A doubtful volume allows no snapshot, and a revert is one of its remedies.
    if (doubtOf(record) !== null) {
      this.result = { warnings: [`the former state of '${record.name}' was doubtful, and is not in the trash`] };
      return;
    }
    const name = this.freeName(record);
    await this.snapshotToTrash(change, name).catch((error: unknown) => {
      const cause = ArchipelagoError.from(error, 'taking a snapshot');
      // A concurrent command has taken the name, and the next attempt chooses another.
      if (cause.code === 'exists') throw new ArchipelagoError('stale-epoch', cause.message, { cause });
      cleanUpInBackground(this.cluster, () => this.removeLeftover(record, name));
      throw this.explain(cause, record);
    });
    this.keptEpoch = this.cluster.registry.byId(record.id)?.epoch;
    if (this.keptEpoch !== record.epoch)
      throw new ArchipelagoError('stale-epoch', `volume '${record.name}' has just got an owner`);
  }

  /** Never repeats a name, because the cleanup of a failed attempt would remove the snapshot of the next. */
  private freeName(volume: VolumeRecord): string {
    const suffix = `@before-${this.command}-${this.cluster.now().replace(/[-:]|\.\d+/g, '')}`;
    for (;;) {
      const name = withSuffix(volume.name, ++this.namesTried === 1 ? suffix : `${suffix}-${this.namesTried}`);
      if (!this.cluster.registry.isTaken(name)) return name;
    }
  }

  private async snapshotToTrash(change: VolumeChange, name: string): Promise<void> {
    const { cluster, signal } = this;
    const mark = await syncMounts(cluster, change.record, signal);
    const snapshot = await change.send('snapshot', { name, volumeName: change.record.name, exporter: cluster.node });
    const { id } = await markSnapshot(cluster, snapshot, mark);
    const query = { ifExists: false, permanent: false, minRetentionMs: this.terms.minRetentionMs };
    const expiresAt = (await removeVolume(cluster, { name: `id:${id}`, query }, signal))?.expiresAt;
    // An admin has turned the trash off meanwhile.
    if (expiresAt === undefined) return;
    await cluster.propose({ type: 'label', id, labels: { [EXPORT_LABEL]: null } });
    this.result = { formerState: { id: String(id), name, expiresAt } };
  }

  /** The owner may have taken the snapshot although its response was lost. */
  private async removeLeftover({ id }: VolumeRecord, name: string): Promise<void> {
    const { cluster } = this;
    await cluster.barrier();
    const snapshot = cluster.registry.byName(name);
    if (snapshot?.originId === id && snapshot.labels[EXPORT_LABEL] === cluster.node)
      await removeRecord(cluster, snapshot);
  }

  private explain(cause: ArchipelagoError, { name }: VolumeRecord): ArchipelagoError {
    if (hadNoEffect(cause) || cause.code === 'cancelled') return cause;
    return new ArchipelagoError(cause.code, `cannot keep the state of '${name}' in the trash: ${cause.message}`, {
      cause,
      hint: `the volume is unchanged; with --permanent, the ${this.command} keeps nothing`,
    });
  }
}
