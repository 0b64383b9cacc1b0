/** A small disk with its byte model, and a guest that sends one request or one burst of writes at a time. */
import { type Prng, SECTOR_BYTES } from '../../../../src/base/index.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { shuffled } from '../../faults.ts';
import { type Content, type Range, stampedBytes, ZEROS } from '../../lifecycle/content.ts';
import { History } from '../../lifecycle/history.ts';
import { pick } from '../../lifecycle/random.ts';
import { wasStoreFull } from '../commands.ts';
import { Drive, type DriveContext } from './drive.ts';

export const WHOLE_DISK: Range = { offset: 0, length: 1 << 20 };
/** A guest overwrites this range when it first boots, and later writes nowhere else, so its live data is constant. */
export const WORKING_SET: Range = { offset: 384 << 10, length: 256 << 10 };
const LENGTHS = [SECTOR_BYTES, 4096, 4096, 4096, 4096, 8192, 16_384, 65_536];
const REQUESTS = ['read', 'read', 'read', 'write', 'write', 'write', 'write', 'fua', 'flush', 'discard'] as const;
const PAGES = Array.from({ length: WORKING_SET.length / 4096 }, (_, page) => ({
  offset: WORKING_SET.offset + page * 4096,
  length: 4096,
}));
const BURST_WRITES = 16;

type WriteKind = 'write' | 'fua' | 'zero' | 'trim';

/** The successive states of a disk while a snapshot or backup was taken. A crash-consistent copy equals one of them. */
export type States = Content[];

export class Disk {
  readonly name: string;
  readonly content: Content;
  readonly drive: Drive;
  /** Each receives the state at every write. */
  readonly recordings = new Set<States>();
  private readonly context: DriveContext;
  private readonly prng: Prng;
  private queue: Promise<unknown> = Promise.resolve();

  constructor(context: DriveContext, prng: Prng, name: string, node: string, content: Content) {
    this.context = context;
    this.prng = prng;
    this.name = name;
    this.content = content;
    this.drive = new Drive(context, name, node);
  }

  fill(range: Range, kind: WriteKind = 'fua'): Promise<void> {
    return this.enqueue(() => this.write(kind, range));
  }

  /** Sends one random request. */
  use(): Promise<void> {
    return this.enqueue(() => {
      const kind = pick(this.prng, REQUESTS);
      if (kind === 'flush') return this.send(kind, (client) => client.flush());
      if (kind === 'read') return this.read(this.rangeIn(WHOLE_DISK));
      return this.write(kind === 'discard' ? pick(this.prng, ['zero', 'trim']) : kind, this.rangeIn(WORKING_SET));
    });
  }

  /** Writes scattered pages at once, which is the load that the write log takes. */
  burst(): Promise<void> {
    return this.enqueue(async () => {
      const pages = shuffled(this.prng, PAGES).slice(0, BURST_WRITES);
      await Promise.all(pages.map((page) => this.write('write', page)));
    });
  }

  verify(): Promise<void> {
    return this.enqueue(() => this.read(WHOLE_DISK));
  }

  /** Shuts the guest down, or moves it to another host. */
  detach(nextNode = this.drive.node): Promise<void> {
    return this.enqueue(async () => {
      await this.send('flush', (client) => client.flush());
      await this.drive.detach();
      this.drive.node = nextNode;
    });
  }

  /** Compares a snapshot or a restored volume with the states, and returns the one that it has. */
  async verifyCopy(uri: string, states: States): Promise<Content | null> {
    const client = await NbdClient.connect(uri, { signal: this.context.signal });
    const data = await client.read(0, WHOLE_DISK.length).finally(() => client.close());
    this.context.count('verifiedCopies');
    const match = states.map((state) => state.copy()).find((state) => state.observe(0, data) === null);
    if (match !== undefined) return match;
    const problem = states[0]!.copy().observe(0, data);
    this.report(`${client.exportName} has none of ${states.length} states; compared with the first, ${problem}`);
    return null;
  }

  private async write(kind: WriteKind, range: Range): Promise<void> {
    const { offset, length } = range;
    const stamp = kind === 'zero' || kind === 'trim' ? ZEROS : this.context.count('stamps');
    const startedMs = performance.now();
    this.content.beginWrite(range, stamp);
    for (const states of this.recordings) states.push(this.content.copy());
    await this.send(`${kind} #${stamp} ${offset}..${offset + length}`, (client) =>
      kind === 'zero' || kind === 'trim'
        ? client[kind](offset, length)
        : client.write(offset, stampedBytes(range, stamp), { fua: kind === 'fua' }),
    );
    // On a full store, a discard succeeds even where it must leave the old data.
    if (kind !== 'trim' || !wasStoreFull(this.context.faults, startedMs)) this.content.acknowledgeWrite(range, stamp);
  }

  private async read({ offset, length }: Range): Promise<void> {
    const data = await this.send(`read ${offset}..${offset + length}`, (client) => client.read(offset, length));
    const problem = this.content.observe(offset, data);
    if (problem !== null) this.report(`in ${this.name}, ${problem}`);
  }

  private async send<Value>(description: string, request: (client: NbdClient) => Promise<Value>): Promise<Value> {
    const value = await this.drive.perform(description, request);
    this.context.count('guestRequests');
    return value;
  }

  private rangeIn(area: Range): Range {
    const length = pick(this.prng, LENGTHS);
    const alignment = Math.min(length, 4096);
    return { offset: area.offset + this.prng.below((area.length - length) / alignment + 1) * alignment, length };
  }

  private report(problem: string): void {
    this.context.violation('content', `${problem}\n${this.drive.history.format(new History())}`);
  }

  private enqueue(work: () => Promise<void>): Promise<void> {
    const result = this.queue.then(work, work);
    this.queue = result;
    return result;
  }
}

/** Returns the result of `work`, and the states that each disk had meanwhile. */
export async function recordStates<Result>(disks: readonly Disk[], work: () => Promise<Result>) {
  const states = new Map(disks.map((disk) => [disk, [disk.content.copy()]]));
  for (const [disk, recording] of states) disk.recordings.add(recording);
  try {
    return { result: await work(), states };
  } finally {
    for (const [disk, recording] of states) disk.recordings.delete(recording);
  }
}
