/** Operations on whole volumes, mirroring `src/volume/operations.ts`: snapshots, handovers, removals and releases. */

import type { ArchipelagoError, Generation } from '../../../src/base/index.ts';
import type { ObjectName } from '../../../src/blocker/index.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { drainForSnapshot } from '../../../src/volume/snapshots/snapshot.ts';
import { ReferenceDisk } from './reference-disk.ts';
import { type Disk, MAX_SNAPSHOTS, MAX_VOLUMES } from './setting.ts';
import type { VolumeSimulation } from './simulation.ts';

export async function fold(sim: VolumeSimulation, volume: Disk): Promise<void> {
  const { life } = sim;
  const end = sim.begin('fold');
  await volume.map?.checkpoint().catch((error: unknown) => sim.expected(error, life));
  end();
}

/** Mirrors `snapshotVolume`. */
export async function snapshot(sim: VolumeSimulation, volume: Disk): Promise<void> {
  const { served, map } = volume;
  const { life } = sim;
  if (!served || !map || volume.maintained) return;
  await served.fenceAll().catch((error: unknown) => served.revoked || sim.expected(error, life));
  if (life !== sim.life || volume.served !== served || volume.maintained || map.hasUnclean) return;
  volume.maintained = true;
  const end = sim.begin('snapshot');
  let reserved: Generation | null = null;
  try {
    if (served.writeLog !== null) await drainForSnapshot(served.writeLog);
    await map.shortenJournal();
    if (life !== sim.life) return;
    reserved = sim.registry.reserve(volume.id);
    const generation = reserved;
    if (served.writeLog !== null) await served.writeLog.suspend();
    await served.stopAdmitting();
    const possibleValues = volume.reference.beginSnapshot(sim.geometry.usedSectors());
    const point = await map.createSnapshotPoint(generation).finally(() => {
      served.forgetBlocks();
      served.resumeAdmitting();
    });
    await point.durable;
    if (life !== sim.life) return;
    sim.snapshotsTaken++;
    const id = sim.registry.snapshot(volume.id, generation, point.root);
    sim.snapshots.push({ id, root: point.root, values: null, possible: possibleValues() });
    if (sim.snapshots.length > MAX_SNAPSHOTS) dropSnapshot(sim, sim.prng.below(MAX_SNAPSHOTS));
  } catch (error) {
    if (life === sim.life && reserved !== null) sim.registry.cancel(volume.id, reserved);
    sim.expected(causeOf(served, error), life);
  } finally {
    end();
    if (life === sim.life) volume.maintained = false;
  }
}

/** A write log that has stopped cannot drain. The operation then fails so that the next owner repeats it. */
function causeOf({ writeLog, map }: ServedVolume, error: unknown): unknown {
  return writeLog !== null && (error as ArchipelagoError).code === 'stale-epoch' ? (map.failed ?? error) : error;
}

/** Mirrors the truncation of a shrink, after which the volume grows again at once. */
export async function truncate(sim: VolumeSimulation, volume: Disk): Promise<void> {
  const { served, reference } = volume;
  const { life, geometry } = sim;
  if (!served?.admits || volume.maintained) return;
  const dropped = geometry.usedBlocks.slice(sim.prng.below(geometry.usedBlocks.length));
  volume.maintained = true;
  if (served.writeLog !== null) await served.writeLog.suspend();
  await served.stopAdmitting();
  if (life !== sim.life) return;
  const changes = dropped.map((block) =>
    reference.beginChange(block * geometry.blockSectors, geometry.sectorsIn(block), 0),
  );
  let isDone = false;
  try {
    served.writeLog?.expectDrained();
    await served.dropBlocksFrom(dropped[0]!);
    isDone = true;
    sim.truncations++;
  } catch (error) {
    sim.expected(causeOf(served, error), life);
  }
  if (life !== sim.life) return;
  for (const change of changes) reference.endChange(change, isDone, false);
  served.resumeAdmitting();
  volume.maintained = false;
}

/** Mirrors `handOverVolume`, with another process on the same host as the target. */
export async function handOver(sim: VolumeSimulation, volume: Disk): Promise<void> {
  const { served, map } = volume;
  const { life } = sim;
  if (!served || !map || volume.maintained) return;
  const end = sim.begin('handOver');
  volume.maintained = true;
  let letGo: (() => void) | undefined;
  try {
    if (served.writeLog !== null) await served.writeLog.suspend();
    await map.checkpoint();
    await served.stopAdmitting();
    await map.drain();
    if (life !== sim.life) return;
    if (map.failed) throw map.failed;
    const watch = map.store.watchUnsynced();
    let unsynced: ObjectName[];
    try {
      if (watch.seal) await watch.seal();
      if (life !== sim.life) return;
      unsynced = map.store.unsynced();
      const hold = sim.store.hold?.(unsynced);
      letGo = hold?.release;
      if (hold?.isComplete === false) await map.store.sync();
      if (life !== sim.life) return;
    } finally {
      watch.close();
    }
    const naming = { nextPageSequence: map.pageSequence };
    served.forgetBlocks();
    volume.served = null;
    volume.map = null;
    const epoch = sim.registry.handOver(volume.id);
    try {
      const takeover = await sim.store.takeOver(volume.id, epoch, true);
      if (life !== sim.life) return;
      takeover.store.adoptUnsynced(unsynced, letGo);
      await sim.serve(volume, epoch, takeover, naming);
    } finally {
      if (served.writeLog !== null) await served.revoke(() => undefined);
      // Guests switch to the new owner before the old map closes.
      await map.close();
    }
    if (life === sim.life) sim.handovers++;
  } catch (error) {
    letGo?.();
    sim.expected(error, life);
    if (life !== sim.life) return;
    if (volume.served) volume.served.resumeAdmitting();
    // The new owner could not open the volume, so treat it as dead.
    else sim.registry.void(volume.id);
  } finally {
    end();
    if (life === sim.life) volume.maintained = false;
  }
}

/** Mirrors `removeVolume`. */
export async function remove(sim: VolumeSimulation, volume: Disk): Promise<void> {
  const { served, map } = volume;
  const { life } = sim;
  if (!served || !map || volume.maintained) return;
  // Keeps at least one volume, even with concurrent removals.
  if (sim.volumes.every((other) => other === volume || other.maintained)) return;
  volume.maintained = true;
  const end = sim.begin('remove');
  try {
    if (served.writeLog !== null) await served.writeLog.suspend();
    await served.stopAdmitting();
    if (life !== sim.life) return;
    sim.registry.remove(volume.id);
    sim.volumes.splice(sim.volumes.indexOf(volume), 1);
    if (served.writeLog !== null) await served.revoke(() => undefined);
    served.forgetBlocks();
    await map.drain();
  } catch (error) {
    sim.expected(error, life);
  } finally {
    end();
  }
}

export function cloneOne(sim: VolumeSimulation): void {
  const known = sim.snapshots.filter(({ values }) => values !== null);
  // Fewer volumes age faster.
  const maxVolumes = sim.options.aging ? 2 : MAX_VOLUMES;
  if (known.length === 0 || sim.volumes.length >= maxVolumes || sim.volumes.some(({ maintained }) => maintained))
    return;
  const { id, values } = sim.pick(known);
  sim.addVolume(sim.registry.clone(id), ReferenceDisk.of(values as Map<number, number>));
}

function dropSnapshot(sim: VolumeSimulation, place: number): void {
  const [gone] = sim.snapshots.splice(place, 1);
  if (gone) sim.registry.remove(gone.id);
}

/** Mirrors `releaseVolume`. */
export async function release(sim: VolumeSimulation, volume: Disk): Promise<void> {
  const { served, map } = volume;
  if (!served || !map) return;
  if (served.writeLog !== null) await served.writeLog.suspend();
  await served.stopAdmitting();
  await map.checkpoint();
  await map.drain();
  if (served.writeLog !== null) await served.revoke(() => undefined);
  served.forgetBlocks();
  await map.close();
  sim.registry.release(volume.id);
  volume.served = null;
  volume.map = null;
}
