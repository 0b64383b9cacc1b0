/** Keeps the registry's record of this node's named writers up to date (ADR 49). */
import {
  type Clock,
  CoalescedRuns,
  type LivenessEpoch,
  type Log,
  pause,
  supports,
  type Timer,
  type VolumeId,
  withTimeout,
} from '../../base/index.ts';
import type { Departure, WriterLog } from '../../gateway/nbd/client-exports.ts';
import type { Command, VolumeRecord, WriterNote } from '../../registry/index.ts';

/** An idle guest reconnects only with its next request, and looks like a stopped one until then. */
export const AWAIT_WRITER_MS = 24 * 3_600_000;
/** A client must be served without a leader too. */
const RECORD_TIMEOUT_MS = 1000;
const RETRY_MS = 250;
const NOTES_PER_COMMAND = 64;

export interface NamedWritersOptions {
  readonly node: string;
  readonly bootId: string;
  readonly recordOf: (id: VolumeId) => VolumeRecord | null;
  readonly level: () => number;
  readonly livenessEpoch: () => LivenessEpoch;
  /** Behaves like `proposeUntilKnown`, so that an older note never overtakes a newer one. */
  readonly propose: (command: Extract<Command, { type: 'noteWriters' }>) => Promise<unknown>;
  readonly clock: Clock;
  readonly log: Log;
}

interface Writer {
  readonly name: string;
  readonly isLocal: boolean;
}

export class NamedWriters implements WriterLog {
  private readonly options: NamedWritersOptions;
  private readonly attached = new Map<VolumeId, Set<Writer>>();
  /** These two have one entry for each volume and name. */
  private readonly pending = new Map<string, WriterNote>();
  private readonly expiries = new Map<string, Timer>();
  private readonly runs = new CoalescedRuns(() => this.publish());
  private isStopped = false;

  constructor(options: NamedWritersOptions) {
    this.options = options;
  }

  /** Must be called once the clients of the previous process are resumed, and before any new client attaches. */
  begin(records: readonly VolumeRecord[]): void {
    for (const { id, writers = [] } of records) {
      for (const { name, node, awaited, bootId } of writers) {
        if (node !== this.options.node) continue;
        const hasRebooted = bootId !== null && bootId !== this.options.bootId;
        if (awaited || this.writersOf(id, name).length === 0)
          this.note(id, { name, isLocal: bootId !== null }, hasRebooted ? 'gone' : 'lost');
      }
    }
  }

  add(id: VolumeId, name: string, isLocal: boolean): (departure: Departure) => void {
    // An import does not reconnect.
    if (this.options.recordOf(id)?.importer !== null) return () => undefined;
    const writer = { name, isLocal };
    const isCovered = this.writersOf(id, name).some((other) => other.isLocal === isLocal);
    const writers = this.attached.get(id) ?? new Set();
    this.attached.set(id, writers.add(writer));
    if (!isCovered) this.note(id, writer, null);
    return ({ isVoluntary, hasWritten }) => {
      writers.delete(writer);
      if (writers.size === 0) this.attached.delete(id);
      if (isVoluntary) this.note(id, writer, hasWritten ? 'finished' : null);
      else this.note(id, writer, 'lost');
    };
  }

  async whenRecorded(): Promise<void> {
    const { inFlight } = this.runs;
    // After a timeout, the notes stay pending.
    if (inFlight !== null) await withTimeout(inFlight, RECORD_TIMEOUT_MS, this.options.clock).catch(() => undefined);
  }

  /** Records the writers that attached below the feature level, or that were dropped while this node was expired. */
  reconcile(ids: Iterable<VolumeId> = this.attached.keys()): void {
    const { node, recordOf } = this.options;
    for (const id of ids) {
      for (const writer of this.attached.get(id) ?? []) {
        const entry = recordOf(id)?.writers?.find((each) => each.node === node && each.name === writer.name);
        if (!entry?.attached && !this.pending.has(keyOf(id, writer.name))) this.note(id, writer, null);
      }
    }
  }

  /** The clients of a stopping process stay on record. The next process resumes or awaits them. */
  async stop(): Promise<void> {
    await this.whenRecorded();
    this.isStopped = true;
  }

  private writersOf(id: VolumeId, name: string): Writer[] {
    return [...(this.attached.get(id) ?? [])].filter((writer) => writer.name === name);
  }

  private note(id: VolumeId, writer: Writer, event: WriterNote['event']): void {
    if (this.isStopped || !supports(this.options.level(), 'namedWriters')) return;
    const { name } = writer;
    const key = keyOf(id, name);
    const earlier = this.pending.get(key);
    const writers = this.writersOf(id, name);
    const isLocal = earlier?.bootId !== null && [writer, ...writers].every((each) => each.isLocal);
    const bootId = isLocal ? this.options.bootId : null;
    this.pending.set(key, { id, name, attached: writers.length > 0, bootId, event: event ?? earlier?.event ?? null });
    if (event !== null) {
      this.expiries.get(key)?.cancel();
      this.expiries.delete(key);
    }
    if (event === 'lost') this.scheduleExpiry(id, writer);
    void this.runs.run();
  }

  private scheduleExpiry(id: VolumeId, writer: Writer): void {
    const { node, recordOf, clock } = this.options;
    const timer = clock.setTimer(AWAIT_WRITER_MS, () => {
      // A sticky open declares that the guest is still running.
      const isSticky = recordOf(id)?.hold?.holders.some((holder) => holder.node === node && holder.sticky);
      if (isSticky) this.scheduleExpiry(id, writer);
      else this.note(id, writer, 'gone');
    });
    this.expiries.set(keyOf(id, writer.name), timer);
  }

  /** Ends when the notes that are pending now are committed, so that later clients do not delay earlier ones. */
  private async publish(): Promise<void> {
    const { node, livenessEpoch, propose, clock, log } = this.options;
    const due = [...this.pending];
    while (due.length > 0 && !this.isStopped) {
      const notes = due.slice(0, NOTES_PER_COMMAND).map(([, note]) => note);
      try {
        await propose({ type: 'noteWriters', node, livenessEpoch: livenessEpoch(), notes });
        for (const [key, note] of due.splice(0, notes.length))
          if (this.pending.get(key) === note) this.pending.delete(key);
      } catch (error) {
        log.debug({ error: String(error) }, 'the writers of this node are not recorded yet; retrying');
        await pause(clock, RETRY_MS);
      }
    }
  }
}

function keyOf(id: VolumeId, name: string): string {
  return `${id}/${name}`;
}
