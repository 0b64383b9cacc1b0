/** The names and Ganeti disks that a restore or a promotion finds in use, and those that its plan has given away. */
import { GANETI_LABEL, labelPolicy } from '../../base/index.ts';

export type Labels = Readonly<Record<string, string>>;

export interface NamedVolume {
  readonly name: string;
  readonly labels: Labels;
}

/** Why a step of a plan cannot run. */
export interface Obstacle {
  readonly state: 'conflict' | 'failed';
  readonly problem: string;
}

/** A volume or snapshot that gives its name to a successor, and keeps its data. */
export interface SetAside {
  readonly id: string;
  readonly newName: string;
}

export interface Placement {
  readonly labels: Labels;
  readonly warnings: readonly string[];
}

export const NAME_TAKEN = 'another volume or snapshot has this name';

export class VolumeNames {
  private readonly names = new Set<string>();
  /** The names of the volumes, by the ids of their Ganeti disks. */
  private readonly disks = new Map<string | undefined, string>();

  constructor(volumes: Iterable<NamedVolume>) {
    for (const volume of volumes) this.add(volume);
  }

  has(name: string): boolean {
    return this.names.has(name);
  }

  /** Frees the name and the disk of a volume. Returns the obstacle if another one has `newName`. */
  setAside({ name, labels }: NamedVolume, newName: string): Obstacle | null {
    if (newName !== name && this.has(newName))
      return { state: 'conflict', problem: `'${name}' cannot become '${newName}', because that name is in use` };
    this.names.delete(name);
    this.names.add(newName);
    if (this.disks.get(labels[GANETI_LABEL]) === name) this.disks.delete(labels[GANETI_LABEL]);
    return null;
  }

  /** Takes the name, which must be free. A Ganeti disk has only one volume. */
  place({ name, labels }: NamedVolume): Placement {
    const holder = this.disks.get(labels[GANETI_LABEL]);
    const kept = holder === undefined ? labels : withoutBindings(labels);
    this.add({ name, labels: kept });
    const warnings = holder ? [`its Ganeti labels were left out, because '${holder}' is that disk now`] : [];
    return { labels: kept, warnings };
  }

  private add({ name, labels }: NamedVolume): void {
    this.names.add(name);
    if (GANETI_LABEL in labels) this.disks.set(labels[GANETI_LABEL], name);
  }
}

export function withoutBindings(labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => labelPolicy(key).restore !== 'binding'));
}
