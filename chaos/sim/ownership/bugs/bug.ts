/** Types and helpers for the planted bugs of the ownership scenario. */
import type { Clock, Epoch } from '../../../../src/base/index.ts';
import type { MapChange, OpenMap } from '../../../../src/mapper/index.ts';
import type { RegistryPort } from '../../../../src/volume/context.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import type { Volume } from '../../../../src/volume/volume.ts';
import type { Volumes } from '../../../../src/volume/volumes.ts';
import type { PlantedBug } from '../../scenario.ts';
import type { SimStore } from '../../volume/store.ts';
import type { Node } from '../cluster.ts';

/** One start of a node's data process. */
export interface BugTarget {
  readonly name: string;
  readonly store: SimStore;
  readonly volumes: Volumes;
  readonly registry: RegistryPort;
  readonly clock: Clock;
}

/** A bug of a scripted history. It records no seed: the history's position in `HISTORIES` determines it. */
export interface Bug extends Omit<PlantedBug, 'seed'> {
  /** Called at each start of a node's processes. */
  plant(node: BugTarget): void;
}

/** A bug that can be planted only in scripted histories. */
export interface HistoryBug extends Omit<Bug, 'plant'> {
  plant(node: Node): void;
}

/** Private members of `Volume`. */
export interface VolumeInside {
  acquired: unknown;
  handedOver: { readonly epoch: Epoch } | null;
  record: Volume['record'];
  open(epoch: Epoch): Promise<ServedVolume>;
  acquire(): Promise<void>;
}

export function insideVolume(volume: Volume): VolumeInside {
  return volume as unknown as VolumeInside;
}

/** Private members of `OpenMap`. */
export interface MapInside {
  live: { uncleanGenerations: readonly number[]; liveGenerations: readonly number[] };
  readonly options: { readonly naming: object };
  recordChange(change: MapChange): Promise<void>;
}

export function insideMap(map: OpenMap): MapInside {
  return map as unknown as MapInside;
}

/** Replaces a method of one object. `replace` receives the original. */
export function wrap<Target extends object, Name extends keyof Target>(
  target: Target,
  name: Name,
  replace: (original: Target[Name]) => Target[Name],
): void {
  const method = target[name] as (...parameters: unknown[]) => unknown;
  target[name] = replace(method.bind(target) as Target[Name]);
}

/** Calls `seen` once for each volume of a node. */
export function watchVolumes(node: Pick<BugTarget, 'volumes'>, seen: (volume: Volume) => void): void {
  const known = new WeakSet<Volume>();
  const inside = node.volumes as unknown as { volumeById(id: number): Volume | null };
  wrap(inside, 'volumeById', (volumeById) => (id) => {
    const volume = volumeById(id);
    if (volume !== null && !known.has(volume)) {
      known.add(volume);
      seen(volume);
    }
    return volume;
  });
}

/** Calls `opened` for each served volume, before it admits I/O. */
export function watchServed(
  node: Pick<BugTarget, 'volumes'>,
  opened: (served: ServedVolume, volume: Volume) => void,
): void {
  watchVolumes(node, (volume) => {
    wrap(insideVolume(volume), 'open', (open) => async (epoch) => {
      const served = await open(epoch);
      opened(served, volume);
      return served;
    });
  });
}
