/**
 * What a disaster does to the model. The store keeps all data; the registry goes back to the newest state that is left
 * anywhere. Each thing that cannot be known afterwards is marked as an allowance here. Every other difference is a
 * violation.
 */
import type { VolumeId } from '../../../src/base/index.ts';
import { doubtOf, hadLog, logOf, type VolumeRecord } from '../../../src/registry/index.ts';
import { either, offsetOf, ZEROS } from './cells.ts';
import { checkRegistry, isInternal, labelsOf, namedKeysOf, usersOf } from './checks.ts';
import { type RegistryState, registryOf } from './cluster/registry-log.ts';
import type { Disk } from './model.ts';
import type { Run } from './run.ts';

function diskOf(record: VolumeRecord): Disk {
  const { id, kind, originId, name, sizeBytes } = record;
  const disk = { id, kind, originId, sizeBytes, labels: labelsOf(record), logId: logOf(record) };
  return { ...disk, name: record.trashed?.name ?? name, isProtected: record.protected === true };
}

export class Rollback {
  /**
   * The disks at the time of the disaster, by log, including those in the trash. Any other log or snapshot had been
   * removed or reverted by its user.
   */
  readonly live: ReadonlyMap<VolumeId, Disk>;
  /** Volumes that clients have attached before the adoption, and whether a write was acknowledged. */
  readonly attached = new Map<VolumeId, boolean>();
  private readonly run: Run;
  /** The disks that the recovery started with, if a newer backup has turned up since. */
  private outdated: ReadonlyMap<VolumeId, Disk> = new Map();
  /** Disks that the newest state gives no reason to mark as doubtful. */
  private readonly sound = new Set<VolumeId>();
  /** Allowance: a volume is doubtful if a surviving state has its unfinished shrink. */
  private readonly shrinking = new Set<VolumeId>();
  /** The position of the newest surviving registry state. */
  private position = 0;

  constructor(run: Run, newest: RegistryState) {
    this.run = run;
    this.live = new Map(run.model.allDisks().map((disk) => [disk.logId, disk]));
    this.goBackTo(newest);
  }

  /** A backup that the recovery could not read is in the store again. */
  turnUp(newer: RegistryState): void {
    this.outdated = new Map(this.run.model.allDisks().map((disk) => [disk.id, disk]));
    this.goBackTo(newer);
  }

  /**
   * Allowance: the names, sizes, labels and users that only the lost registry had are lost, and so are its snapshots
   * and never-written volumes.
   */
  private goBackTo(state: RegistryState): void {
    const { run } = this;
    const registry = registryOf(state);
    run.model.users = usersOf(registry);
    run.model.namedKeys = namedKeysOf(registry);
    run.model.tokenSecret = registry.tokenSecret;
    run.model.disks = new Map();
    run.model.trash = new Map();
    run.model.retentionMs = registry.trash().retentionMs;
    this.sound.clear();
    this.position = state.position;
    for (const record of [...registry.volumes(), ...registry.trashed.records()]) {
      if (isInternal(record)) continue;
      const disk = diskOf(record);
      // Nothing expires before the adoption.
      if (record.trashed) run.model.trash.set(disk.id, { disk, keptUntilMs: Number.POSITIVE_INFINITY });
      else run.model.disks.set(disk.id, disk);
      if (record.zeroFromBytes !== null) this.shrinking.add(disk.id);
      const live = this.live.get(disk.logId);
      if (live === undefined) this.allowDeletedData(record, state);
      else if (live.sizeBytes <= disk.sizeBytes && doubtOf(record) === null) this.sound.add(disk.id);
    }
  }

  private allowDeletedData(record: VolumeRecord, { position }: RegistryState): void {
    const { run } = this;
    const logId = logOf(record);
    // Allowance: garbage collection may have deleted the data, so reads may fail.
    run.damaged.add(logId);
    const content = run.model.contentOf({ logId });
    const isLogRecorded = hadLog(record) || (content.loggedAt !== null && content.loggedAt <= position);
    // The record of a clone that was found by its log has no root.
    const created = record.root === null ? ZEROS : content.initial;
    // Allowance: if this registry cannot know that the deleted log ever existed, the volume reads as it was created.
    if (!run.cluster.faults.logs.has(logId) && !isLogRecorded) content.cells = either(content.cells, created);
  }

  /**
   * Compares the registry after `gc adopt` with the model, which takes over the facts that the allowances leave open.
   */
  compare(): void {
    const { run } = this;
    const { model, registry } = run;
    const removed = new Map(Array.from(model.trash, ([id, { disk }]) => [id, disk]));
    model.trash.clear();
    model.confirmedSchedules.clear();
    // Allowance: a disk whose removal the recovery did not know may stay.
    for (const [id, disk] of this.outdated) if (!model.disks.has(id) && !removed.has(id)) removed.set(id, disk);
    for (const [id, disk] of removed) model.disks.set(id, disk);
    for (const disk of [...model.disks.values()]) {
      const record = registry.recordById(disk.id);
      if (record !== null) this.compareKnown(disk, record);
      else if (!this.live.has(disk.logId) && this.attached.get(disk.id) !== true) model.disks.delete(disk.id);
      if (record !== null && removed.has(disk.id)) this.compareRemoved(disk, record);
    }
    for (const record of registry.volumes())
      if (!model.disks.has(record.id) && !isInternal(record)) this.compareFound(record);
    checkRegistry(run);
    // The record that a log exists is lost with the registry states that had it.
    for (const content of model.contents.values()) if ((content.loggedAt ?? 0) > this.position) content.loggedAt = null;
    const logs = new Set(model.allDisks().map(({ logId }) => logId));
    for (const [logId, { name }] of this.live) {
      const isWritten = model.contentOf({ logId }).written.size > 0;
      if (isWritten && !logs.has(logId))
        run.violate('nothing-removed', `no volume has log ${logId}, with the writes to ${name}`);
    }
  }

  /** Checks a disk that the newest state has in the trash, or does not have. */
  private compareRemoved(disk: Disk, record: VolumeRecord): void {
    const { run } = this;
    const { trashed } = record;
    // Allowance: the adoption restores a disk that may have been used since, under a free name.
    Object.assign(disk, { name: trashed?.name ?? record.name, isProtected: record.protected === true });
    if (trashed === undefined) return;
    if (this.live.has(disk.logId) && (run.model.contentOf(disk).writtenAt ?? 0) > this.position)
      run.violate('nothing-removed', `${disk.name} was written after its removal, but is left in the trash`);
    run.count('trash survives a recovery');
    run.model.disks.delete(disk.id);
    run.model.trash.set(disk.id, { disk, keptUntilMs: Number.POSITIVE_INFINITY });
  }

  private compareKnown(disk: Disk, record: VolumeRecord): void {
    const { run } = this;
    const outdated = this.outdated.get(disk.id);
    if (logOf(record) !== disk.logId) {
      // Allowance: a volume that a client has opened in its state before a revert keeps that state. Its newer log must
      // become another volume.
      if (logOf(record) === outdated?.logId && this.attached.has(disk.id))
        Object.assign(disk, { logId: outdated.logId, sizeBytes: record.sizeBytes });
      else run.violate('newest-state-wins', `volume ${disk.name} has log ${logOf(record)}, not ${disk.logId}`);
    } else if (this.sound.has(disk.id) && !this.shrinking.has(disk.id) && doubtOf(record) !== null) {
      run.violate('available', `${disk.kind} ${disk.name} is intact, but doubtful: ${doubtOf(record)}`);
    }
    // Allowance: the adoption shrinks no volume, because a client may have written to its end since the recovery.
    if (outdated?.logId === disk.logId) disk.sizeBytes = Math.max(disk.sizeBytes, outdated.sizeBytes);
    // Allowance: a disk cannot have its name while an outdated record has it.
    const namesake = run.registry.byName(disk.name);
    if (namesake !== null && this.outdated.get(namesake.id)?.name === disk.name) disk.name = record.name;
  }

  /** Checks a volume that the adoption has created from a log. */
  private compareFound(record: VolumeRecord): void {
    const { run } = this;
    const disk = diskOf(record);
    const content = run.model.contents.get(disk.logId);
    if (content === undefined) return;
    run.count('volume found by its log');
    run.model.disks.set(disk.id, disk);
    if (!this.live.has(disk.logId)) run.damaged.add(disk.logId);
    // Allowance: only the lost registry had the root that a clone or a reverted volume started from. Such a volume must
    // be marked as doubtful.
    if (doubtOf(record) !== null)
      content.cells = content.cells.map((values, cell) => (content.written.has(cell) ? values : [...values, 0]));
    const cut = content.cells.findIndex((values, cell) => offsetOf(cell) >= disk.sizeBytes && !values.includes(0));
    if (cut !== -1 && record.name.startsWith('found-') && this.live.has(disk.logId)) {
      run.violate('nothing-removed', `${disk.name} ends before cell ${cut}, which has data`);
    }
  }
}
