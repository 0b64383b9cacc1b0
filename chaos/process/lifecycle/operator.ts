/** An operator has its own volumes and snapshots, and runs one activity at a time on them. */
import type { VolumeView } from '../../../src/api/admin.ts';
import type { Prng } from '../../../src/base/index.ts';
import type { Cluster } from '../cluster.ts';
import { sleep } from '../wait.ts';
import type { Content } from './content.ts';
import { History } from './history.ts';
import type { Subject, Volume, VolumeViolation } from './model.ts';
import { type Announcement, type Nemesis, SPREAD_MS } from './nemesis.ts';
import type { OpenRequests } from './open-requests.ts';
import { pick } from './random.ts';

/** What all operators share. */
export interface Site {
  readonly cluster: Cluster;
  readonly nemesis: Nemesis;
  readonly requests: OpenRequests;
  /** True if no running activity has overlapped a fault. No command may fail then. */
  readonly isCalm: boolean;
  /** Increments a counter of the result, and returns it. */
  count(name: string): number;
  /** Records a violation after which the model is still valid. Any other is thrown. */
  report(violation: VolumeViolation): void;
}

export class Operator implements Subject {
  readonly name: string;
  /** Has the commands that concern no single volume. */
  readonly history = new History();
  readonly site: Site;
  readonly prng: Prng;
  /** Its volumes and snapshots, without those in the trash. */
  readonly volumes = new Set<Volume>();
  /** The volumes of imports with an unknown outcome. The next audit adds those that exist. */
  readonly doubtful = new Map<Subject, Content>();
  /** Aborting it closes the operator's connections, and ends its retries. */
  readonly retired = new AbortController();
  /** The fault at which the current activity aims. */
  aim: Announcement | null = null;
  /** The current activity has sent several attempts of a command that may overtake each other. */
  hasRacingAttempts = false;
  private names = 0;

  constructor(name: string, site: Site, prng: Prng) {
    this.name = name;
    this.site = site;
    this.prng = prng;
  }

  newName(kind: string): string {
    return `${this.name}-${kind}${++this.names}`;
  }

  /** Adds a new volume or snapshot to the model. */
  add({ name, history }: Subject, { id, blockSize }: VolumeView, content: Content, origin: Volume | null): Volume {
    const kind = origin?.kind === 'volume' ? 'snapshot' : 'volume';
    const settings = { label: undefined, iops: 0, isProtected: false, disconnects: 0 };
    const volume: Volume = { id, name, kind, blockSize, originId: origin?.id ?? null, content, history, ...settings };
    this.volumes.add(volume);
    return volume;
  }

  all(kind: Volume['kind']): Volume[] {
    return [...this.volumes].filter((volume) => volume.kind === kind);
  }

  healthyNodes(): string[] {
    const { cluster, nemesis } = this.site;
    return cluster.names.filter((node) => node !== nemesis.victim);
  }

  /** Rarely returns the node under a fault, because soon all operators would be waiting for it. */
  anyNode(): string {
    return pick(this.prng, this.prng.chance(0.02) ? this.site.cluster.names : this.healthyNodes());
  }

  /** Returns the node for a guest or a command that the fault should hit. */
  exposedNode(): string {
    return this.aim?.victim ?? this.anyNode();
  }

  /** If the activity aims at a fault, waits until about `delayMs` after its beginning. */
  async awaitFault(delayMs = 0): Promise<void> {
    if (this.aim === null) return;
    this.aim.waiting++;
    await this.aim.imminent;
    await sleep(delayMs + this.prng.below(2 * SPREAD_MS));
  }
}
