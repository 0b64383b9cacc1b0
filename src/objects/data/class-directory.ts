/** The storage classes as a gateway sees them. The default class needs no read of the store. */
import { type Clock, DEFAULT_CLASS, DEFAULT_S3_CLASS } from '../../base/index.ts';
import type { BlockStore, ClassEntry } from '../../blocker/index.ts';

/** How long a changed S3 name may stay in use. */
const NAMES_TTL_MS = 5000;

export class ClassDirectory {
  private readonly store: Pick<BlockStore, 'classes' | 'uploads'>;
  private readonly clock: Clock;
  private entries: readonly ClassEntry[] = [];
  private expiresAtMs = Number.NEGATIVE_INFINITY;

  constructor(store: Pick<BlockStore, 'classes' | 'uploads'>, clock: Clock) {
    this.store = store;
    this.clock = clock;
  }

  /**
   * Whether an upload must look up the class of its bucket. A gateway may notice the first class only through a refused
   * commit, which a full default class would never reach.
   */
  get needsLookup(): boolean {
    const { classes, uploads } = this.store;
    return classes !== undefined && (classes.isInUse || uploads?.isScarce === true);
  }

  /** Whether the class takes new data. A store without classes ignores them. */
  async isOpen(name: string): Promise<boolean> {
    if (name === DEFAULT_CLASS || this.store.classes === undefined) return true;
    return (await this.read()).some((entry) => entry.name === name && entry.closedAt === undefined);
  }

  /** Returns null if no class has this S3 name. */
  async findByS3Name(s3Name: string): Promise<string | null> {
    if (s3Name === DEFAULT_S3_CLASS) return DEFAULT_CLASS;
    return (await this.find((entry) => entry.s3Name === s3Name))?.name ?? null;
  }

  /** A class without an S3 name appears as the default one, and so does a class that no longer exists. */
  async s3NameOf(name: string): Promise<string> {
    if (name === DEFAULT_CLASS) return DEFAULT_S3_CLASS;
    return (await this.find((entry) => entry.name === name))?.s3Name ?? DEFAULT_S3_CLASS;
  }

  private async find(matches: (entry: ClassEntry) => boolean): Promise<ClassEntry | undefined> {
    const cached = this.clock.nowMs() < this.expiresAtMs ? this.entries.find(matches) : undefined;
    return cached ?? (await this.read()).find(matches);
  }

  private async read(): Promise<readonly ClassEntry[]> {
    this.entries = (await this.store.classes?.list()) ?? [];
    this.expiresAtMs = this.clock.nowMs() + NAMES_TTL_MS;
    return this.entries;
  }
}
