/**
 * A client whose requests overlap in flight, unlike those of `Writer`. Most are small writes, and the others are large
 * writes, zeroings, discards and reads.
 *
 * A change is *superseded* in a sector once another change of it was submitted after its acknowledgement, and is
 * acknowledged too. A read must return, for each sector, a change that was not superseded when the read was submitted.
 */
import { pick } from '../../../chaos/process/lifecycle/random.ts';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { readContent, SECTOR_BYTES, sectorsFor, sequencesIn, ZEROED } from './content.ts';

const QUEUE_DEPTH = 16;
/** Half of all requests start within this many sectors, so that they overlap often. */
const HOT_SECTORS = 1024;
const OTHER_KINDS = ['largeWrites', 'zeroings', 'reads'] as const;

interface Change {
  readonly sector: number;
  readonly sectors: number;
  readonly value: number;
  /** A logical timestamp. It stays infinite after an error. */
  acknowledgedAt: number;
  isInFlight: boolean;
}

/** The result of a `verify` with its timestamp, and the changes that had not ended by then. */
interface Period {
  readonly content: Uint32Array;
  readonly beganAt: number;
  readonly changes: Change[];
}

export class LostWrite extends Error {}

export interface Load {
  readonly errors: readonly ArchipelagoError[];
  /** Resolves when that many more requests have succeeded, or after an error. */
  progress(requests: number): Promise<unknown>;
  /** Submits no further request, and resolves to the errors when all have ended. It rejects after a wrong read. */
  stop(): Promise<ArchipelagoError[]>;
}

export class OverlappingGuest {
  readonly counts = { smallWrites: 0, largeWrites: 0, zeroings: 0, reads: 0 };
  private readonly prng: Prng;
  private period: Period;
  /** By sector, the last submission among the acknowledged changes. */
  private readonly supersededBefore: Uint32Array;
  private now = 1;

  /** The volume must be empty. */
  constructor(sizeBytes: number, seed: number) {
    this.prng = new Prng(seed);
    this.supersededBefore = new Uint32Array(sizeBytes / SECTOR_BYTES);
    this.period = { content: this.supersededBefore.slice(), beganAt: this.now, changes: [] };
  }

  /** Sends requests until `stop` or an error, and then closes the client. */
  start(client: NbdClient): Load {
    const hotSector = this.prng.below(this.supersededBefore.length - HOT_SECTORS);
    const errors: ArchipelagoError[] = [];
    let goal = Promise.withResolvers<void>();
    let [isStopped, remaining] = [false, 0];
    const loop = async () => {
      try {
        while (!isStopped) {
          await this.request(client, hotSector);
          if (--remaining === 0) goal.resolve();
        }
      } catch (error) {
        isStopped = true;
        if (!(error instanceof ArchipelagoError)) throw error;
        errors.push(error);
      }
    };
    const run = async () => {
      try {
        await Promise.all(Array.from({ length: QUEUE_DEPTH }, loop));
      } finally {
        await client.close();
      }
    };
    const ended = run();
    return {
      errors,
      progress(requests) {
        [goal, remaining] = [Promise.withResolvers<void>(), requests];
        return Promise.race([goal.promise, ended]);
      },
      stop() {
        isStopped = true;
        return ended.then(() => errors);
      },
    };
  }

  /** Reads the whole volume, and returns its content. A change that has failed must not take effect afterwards. */
  async verify(uri: string): Promise<Uint32Array> {
    const client = await NbdClient.connect(uri);
    const [at, supersededBefore] = [++this.now, this.supersededBefore.slice()];
    const inFlight = this.period.changes.filter(({ isInFlight }) => isInFlight);
    const found = await readContent(client).finally(() => client.close());
    check(found, 0, supersededBefore, [this.period]);
    this.period = { content: found, beganAt: at, changes: inFlight };
    return found;
  }

  private async request(client: NbdClient, hotSector: number): Promise<void> {
    const { prng, counts } = this;
    const kind = prng.chance(0.85) ? 'smallWrites' : pick(prng, OTHER_KINDS);
    const sectors = this.pickSectors(kind);
    const start = prng.chance(0.5) ? hotSector + prng.below(HOT_SECTORS) : prng.below(this.supersededBefore.length);
    const sector = Math.min(prng.chance(0.7) ? start - (start % 8) : start, this.supersededBefore.length - sectors);
    const [offset, length] = [sector * SECTOR_BYTES, sectors * SECTOR_BYTES];
    if (kind === 'reads') {
      const supersededBefore = this.supersededBefore.slice(sector, sector + sectors);
      const { period } = this;
      const found = sequencesIn((await client.read(offset, length)) as Buffer, offset);
      // A read at a paused node outlasts a `verify`.
      check(found, sector, supersededBefore, new Set([period, this.period]));
    } else if (kind === 'zeroings') {
      const zero = () => (prng.chance(0.5) ? client.trim(offset, length) : client.zero(offset, length));
      await this.change(sector, sectors, ZEROED, zero);
    } else {
      const value = ++this.now;
      await this.change(sector, sectors, value, () => client.write(offset, sectorsFor(value, offset, length)));
    }
    counts[kind]++;
  }

  private pickSectors(kind: keyof OverlappingGuest['counts']): number {
    const { prng } = this;
    if (kind === 'smallWrites') return prng.chance(0.6) ? 8 : 1 + prng.below(64);
    // A few cover whole blocks.
    return (kind === 'largeWrites' ? 65 : 1) + prng.below(prng.chance(0.05) ? 4096 : 256);
  }

  private async change(sector: number, sectors: number, value: number, send: () => Promise<void>): Promise<void> {
    const submittedAt = ++this.now;
    const change: Change = { sector, sectors, value, acknowledgedAt: Number.POSITIVE_INFINITY, isInFlight: true };
    this.period.changes.push(change);
    try {
      await send();
    } finally {
      change.isInFlight = false;
    }
    change.acknowledgedAt = ++this.now;
    for (let at = sector; at < sector + sectors; at++)
      this.supersededBefore[at] = Math.max(this.supersededBefore[at]!, submittedAt);
  }
}

/** Both arrays start at the sector `first`. */
function check(found: Uint32Array, first: number, supersededBefore: Uint32Array, periods: Iterable<Period>): void {
  const isValid = new Uint8Array(found.length);
  for (const { content, beganAt, changes } of periods) {
    for (let at = 0; at < found.length; at++)
      if (found[at] === content[first + at] && beganAt > supersededBefore[at]!) isValid[at] = 1;
    for (const { sector, sectors, value, acknowledgedAt } of changes) {
      const end = Math.min(found.length, sector + sectors - first);
      for (let at = Math.max(0, sector - first); at < end; at++)
        if (found[at] === value && acknowledgedAt > supersededBefore[at]!) isValid[at] = 1;
    }
  }
  const at = isValid.indexOf(0);
  if (at < 0) return;
  throw new LostWrite(
    `${isValid.filter((each) => each === 0).length} sectors are wrong: the one at byte ${(first + at) * SECTOR_BYTES} ` +
      `holds write ${found[at]}, and its last acknowledged change was submitted at ${supersededBefore[at]}`,
  );
}
