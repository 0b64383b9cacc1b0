/** A first volume with the record, the map and the log of an old release. */
import { fillSector, SECTOR_BYTES } from '../../checkers/never-torn-nor-foreign.ts';
import { writeOldVolume } from '../../fixtures/old-volume.ts';
import { ReferenceDisk } from './reference-disk.ts';
import type { VolumeSimulation } from './simulation.ts';

/** Must precede the raise of the feature level. */
export async function addOldVolume(sim: VolumeSimulation): Promise<void> {
  const { registry, store, prng, geometry } = sim;
  const { id } = registry.create(geometry.sizeBytes, geometry.blockBytes);
  const values = new Map<number, number>();
  sim.agingWatch.oldGenerations = await writeOldVolume({
    ...{ store, prng, id, ...registry.acquire(id) },
    blockBytes: geometry.blockBytes,
    sectors: [...geometry.usedSectors()],
    write(sector) {
      const words = new Uint32Array(SECTOR_BYTES / 4);
      values.set(sector, sim.nextWrite);
      fillSector(words, 0, sim.nextWrite++, sector);
      return new Uint8Array(words.buffer);
    },
    snapshot(root) {
      const generation = registry.reserve(id);
      registry.remove(registry.snapshot(id, generation, root));
      return generation;
    },
  });
  registry.void(id);
  sim.addVolume(registry.record(id), ReferenceDisk.of(values));
}
