/**
 * Judges a run by what the owners execute and the guests receive. It attributes a write to its guest by the data, and
 * zeroing by the length.
 *
 * - `one-writer`: see the checker of that name.
 * - `foreign-data`: no change of a guest succeeds after it has read that another guest has overwritten a sector.
 * - `refusals`: the rule refuses a guest only after a second running guest, a disconnect order or a revert, or if the
 *   claim of a crashed guest was already on its way to the owner.
 */
import type { ArchipelagoError } from '../../../src/base/index.ts';
import { LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import { changes, IO_READ, IO_WRITE, type VolumeIo } from '../../../src/volume/device.ts';
import type { Responses } from '../../../src/volume/serving/responses.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { Violation } from '../../checkers/checker.ts';
import { SECTOR_BYTES } from '../../checkers/never-torn-nor-foreign.ts';
import { OneWriter } from '../../checkers/one-writer.ts';
import { type BugTarget, watchServed, watchVolumes, wrap } from '../ownership/bugs/bug.ts';
import { BLOCK_BYTES } from '../ownership/cluster.ts';
import { writeIn } from '../ownership/ledger.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import type { Guest } from './guest.ts';
import type { Request } from './node-clients.ts';
import type { WritersSimulation } from './simulation.ts';

export const MAX_GUESTS = BLOCK_BYTES / SECTOR_BYTES - 1;

export function zeroedBytesOf({ options }: Guest): number {
  return options.number * SECTOR_BYTES;
}

/** What a guest has read. */
interface View {
  /** The first write that it has found in each sector, by offset. */
  readonly found: Map<number, number>;
  hasSeenForeignChange: boolean;
}

export class Oracle {
  readonly counts = {
    requests: 0,
    acknowledgedWrites: 0,
    refusals: 0,
    writerChanges: 0,
    lateClaims: 0,
    noSpaceErrors: 0,
  };
  readonly invariant: OneWriter;
  /** The guests that the rule may refuse. */
  readonly excused = new Set<Guest>();
  private readonly sim: WritersSimulation;
  /** The guest of each write. */
  private readonly authors = [0];
  /** Replaced whenever the data may have changed without a violation. */
  private views = new Map<Guest, View>();
  private readonly disconnects = new Map<string, number>();
  /** The guest of each claim that was sent before its guest had exited, by the client's id. */
  private readonly claimants = new Map<number, Guest | undefined>();
  private epoch = 0;
  private revertedEpoch = 0;
  private sharings = 0;
  private lastWriter = 0;

  constructor(sim: WritersSimulation) {
    this.sim = sim;
    this.invariant = new OneWriter(() => sim.scheduler.nowMs);
  }

  nextWrite({ options }: Guest): number {
    return this.authors.push(options.number) - 1;
  }

  powerFailed(): void {
    this.views = new Map();
  }

  /** A restarted node cannot tell a TCP guest from a crashed one on its host, whose connection it had not released. */
  dataDied(node: SimNode): void {
    const guests = this.sim.guests.all.filter(
      (guest) => guest.options.node === node && guest.options.transport === 'tcp' && guest.isAttached,
    );
    for (const guest of guests)
      if (guests.some((other) => other !== guest && other.options.host === guest.options.host)) this.excused.add(guest);
  }

  watch(target: BugTarget): void {
    const node = this.sim.node(target.name);
    wrap(target.volumes, 'update', (update) => (record, missed) => {
      if (record.kind === 'volume') this.recordChanged(node, record);
      update(record, missed);
    });
    watchServed(target, (served) => this.watchChanges(node, served));
    this.watchClaims(target);
  }

  /** Returns the function to call with the response. */
  sent(guest: Guest, request: Request): (error: ArchipelagoError | null) => void {
    const { sharings, views } = this;
    const { number, node, transport } = guest.options;
    const view = views.get(guest) ?? { found: new Map<number, number>(), hasSeenForeignChange: false };
    views.set(guest, view);
    const { hasSeenForeignChange } = view;
    const isSubject = !this.isExempt(node);
    const countsReads = this.sim.isLarge && (transport === 'process' || transport === 'tcp');
    this.counts.requests++;
    return (error) =>
      this.sim.judge(() => {
        if (error !== null) return this.failed(guest, error);
        if (changes(request.kind)) this.counts.acknowledgedWrites++;
        if (!isSubject || sharings !== this.sharings) return;
        if (changes(request.kind) && hasSeenForeignChange && views === this.views)
          throw new Violation('foreign-data', `guest ${number} has written after it had read another's changes`);
        if (request.kind !== IO_READ || request.offset === 0 || !countsReads) return;
        this.invariant.read(this.epoch, number);
        const write = writeIn(request.data, request.offset / SECTOR_BYTES);
        const first = view.found.get(request.offset) ?? write;
        view.found.set(request.offset, first);
        if (write !== first && write !== 0 && this.authors[write] !== number) view.hasSeenForeignChange = true;
        if (view.found.size === 1 && first === write) this.sim.reached('ticket', node);
      });
  }

  private failed(guest: Guest, error: ArchipelagoError): void {
    const { code, message } = error;
    const { number, transport, node } = guest.options;
    const name = `guest ${number} (${transport} at ${node.name})`;
    if (code === 'internal') throw error;
    if (code === 'read-only' || (code === 'io-error' && this.revertedEpoch > 0)) {
      if (!this.excused.has(guest))
        throw new Violation('refusals', `${name} was refused at ${this.sim.scheduler.nowMs.toFixed(1)} ms: ${message}`);
      if (!guest.isRefused) this.counts.refusals++;
      guest.isRefused = true;
    } else if (code === 'no-space' && this.sim.wasFull) this.counts.noSpaceErrors++;
    else throw new Violation('guest-errors', `a request of ${name} failed: ${code}: ${message}`);
  }

  private isExempt({ data }: SimNode): boolean {
    return data === null || data.level < LATEST_LEVEL || data.volumes.catalog.find('v')?.manyWriters === true;
  }

  private recordChanged(node: SimNode, { manyWriters, disconnected, reverted }: VolumeRecord): void {
    if (manyWriters) this.share();
    if (reverted !== undefined && reverted.epoch > this.revertedEpoch) {
      this.revertedEpoch = reverted.epoch;
      this.invariant.reverted(reverted.epoch);
    }
    if (disconnected === undefined || disconnected.count === this.disconnects.get(node.name)) return;
    this.disconnects.set(node.name, disconnected.count);
    for (const guest of this.sim.guests.all) if (guest.options.node === node) this.excused.add(guest);
  }

  private share(): void {
    this.sharings++;
    this.views = new Map();
    this.invariant.shared(this.epoch);
  }

  private watchClaims(target: BugTarget): void {
    const { guests } = this.sim;
    watchVolumes(target, (volume) =>
      wrap(volume, 'askGate', (askGate) => (request, ...rest) => {
        const { action, id } = request;
        if (action === 'claim')
          this.claimants.set(
            id,
            guests.running.find((guest) => guest.hasId(id)),
          );
        return askGate(request, ...rest);
      }),
    );
    watchServed(target, (served) =>
      wrap(served, 'recordWriter', (recordWriter) => (writer) => {
        if (this.claimants.get(writer.client)?.hasExited) {
          this.counts.lateClaims++;
          for (const guest of guests.running) this.excused.add(guest);
        }
        return recordWriter(writer);
      }),
    );
  }

  private watchChanges(node: SimNode, served: ServedVolume): void {
    const { epoch } = served;
    this.epoch = Math.max(this.epoch, epoch);
    const admitted = new Map<VolumeIo, number>();
    const started = new Map<VolumeIo, number>();
    wrap(served, 'submit', (submit) => (io) => {
      admitted.delete(io);
      if (changes(io.kind) && this.isExempt(node)) this.share();
      else if (changes(io.kind)) admitted.set(io, this.sharings);
      submit(io);
    });
    wrap(served, 'startNow', (startNow) => (io) => {
      if (admitted.get(io) === this.sharings) {
        const author = this.authorOf(io);
        started.set(io, author);
        this.invariant.changeStarted(epoch, author);
        if (author !== this.lastWriter) {
          this.counts.writerChanges++;
          this.sim.reached('claim', node);
        }
        this.lastWriter = author;
      }
      startNow(io);
    });
    const end = (io: VolumeIo) => {
      const author = started.get(io);
      if (author !== undefined) this.invariant.changeEnded(epoch, author);
      started.delete(io);
    };
    wrap(served, 'refuse', (refuse) => (io, error) => {
      end(io);
      refuse(io, error);
    });
    wrap((served as unknown as { responses: Responses }).responses, 'finish', (finish) => (io, error) => {
      end(io);
      finish(io, error);
    });
  }

  private authorOf({ kind, offset, length, data }: VolumeIo): number {
    if (kind === IO_WRITE) return this.authors[writeIn(data, offset / SECTOR_BYTES)] as number;
    return (length % BLOCK_BYTES) / SECTOR_BYTES;
  }
}
