/** Keeps the registry's record of this node's named writers up to date (ADR 49). */
import {
  ArchipelagoError,
  type Clock,
  CoalescedRuns,
  type LivenessEpoch,
  type Log,
  pause,
  type VolumeId,
  withTimeout,
} from '../../base/index.ts';
import type { Departure, Peer, WriterLog } from '../../gateway/nbd/client-exports.ts';
import type { Command, VolumeRecord, WriterNote } from '../../registry/index.ts';
import { AwaitedWriters, keyOf, type NameUse, type WriterProcess } from './awaited-writers.ts';
import { FOREIGN_VOLUME, type WriterPids } from './writer-pids.ts';

/** A client must be served without a leader too. */
const RECORD_TIMEOUT_MS = 1000;
const RETRY_MS = 250;
const NOTES_PER_COMMAND = 64;
/** The time within which a client that runs as a daemon has passed its connection to a child. */
const DAEMONIZE_MS = 2000;

export interface NamedWritersOptions {
  readonly node: string;
  readonly bootId: string;
  readonly recordOf: (id: VolumeId) => VolumeRecord | null;
  readonly livenessEpoch: () => LivenessEpoch;
  /** Behaves like `proposeUntilKnown`, so that an older note never overtakes a newer one. */
  readonly propose: (command: Extract<Command, { type: 'noteWriters' }>) => Promise<unknown>;
  /** Absent where the processes of clients are never known. */
  readonly pids?: WriterPids | undefined;
  readonly processExists: (pid: number) => boolean;
  readonly reconnectsByItself: (pid: number) => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

interface Writer extends WriterProcess {
  readonly isLocal: boolean;
}

export class NamedWriters implements WriterLog {
  private readonly options: NamedWritersOptions;
  private readonly attached = new Map<VolumeId, Set<Writer>>();
  private readonly awaited: AwaitedWriters;
  /** One entry for each volume and name. */
  private readonly pending = new Map<string, WriterNote>();
  private readonly runs = new CoalescedRuns(() => this.publish());
  /** Null until `begin` has read the pids of the previous process. */
  private saves: CoalescedRuns | null = null;
  private isStopped = false;

  constructor(options: NamedWritersOptions) {
    const { node, recordOf, reconnectsByItself } = options;
    this.options = options;
    this.awaited = new AwaitedWriters({
      ...options,
      hasRunningGuest: (id, pids) =>
        pids.some((pid) => pid !== null && reconnectsByItself(pid)) ||
        recordOf(id)?.hold?.holders.some((each) => each.node === node && each.sticky) === true,
      onGone: (use) => this.note(use, 'gone'),
    });
  }

  /** Must be called once the clients of the previous process are resumed, and before any new client attaches. */
  begin(records: readonly VolumeRecord[]): void {
    const { pids } = this.options;
    const saved = pids?.read() ?? [];
    const isResumed = (writer: WriterProcess) => this.writersOf(writer).some(({ pid }) => pid === writer.pid);
    for (const writer of saved) if (writer.pid !== null && !isResumed(writer)) this.awaited.add(writer);
    const savedByUse = Map.groupBy(saved, keyOf);
    for (const { id, writers = [] } of records) {
      for (const { name, node, awaited, bootId } of writers) {
        if (node !== this.options.node) continue;
        const use = { id, name };
        const lacksClient = awaited || this.writersOf(use).length === 0;
        const hasUnknown = savedByUse.get(keyOf(use))?.some(({ pid }) => pid === null) ?? true;
        const hasRebooted = bootId !== null && bootId !== this.options.bootId;
        if (lacksClient && hasUnknown && !hasRebooted) this.awaited.add({ ...use, pid: null });
        if (this.awaited.has(use)) this.note(use, 'lost');
        else if (lacksClient) this.note(use, 'gone');
      }
    }
    if (pids !== undefined) this.saves = new CoalescedRuns(() => pids.write(this.allProcesses()));
    if (this.attached.size > 0) this.savePids();
  }

  reconnectError(id: VolumeId, name: string, { pid }: Peer): ArchipelagoError | null {
    if (pid === null) return null;
    const lost = this.awaited.volumesOf(name, pid).find((other) => other !== id);
    if (lost === undefined || !this.options.reconnectsByItself(pid)) return null;
    const volume = lost === FOREIGN_VOLUME ? 'a volume of another cluster' : `id:${lost}`;
    const message = `process ${pid} has attached ${volume} as '${name}', but another volume has that name now`;
    return new ArchipelagoError('not-found', message, { hint: `restart the client, or attach id:${id}` });
  }

  add(id: VolumeId, name: string, { isLocal, pid }: Peer): (departure: Departure) => void {
    const { recordOf, clock } = this.options;
    // An import does not reconnect.
    if (recordOf(id)?.importer !== null) return () => undefined;
    const writer: Writer = { id, name, isLocal, pid };
    const isCovered = this.writersOf(writer).some((other) => other.isLocal === isLocal);
    const writers = this.attached.get(id) ?? new Set();
    this.attached.set(id, writers.add(writer));
    if (pid !== null && this.awaited.remove(writer, pid)) this.note(writer, 'gone');
    else if (isCovered) this.savePids();
    else this.note(writer, null);
    const timer = pid === null ? null : clock.setTimer(DAEMONIZE_MS, () => this.checkProcess(writer, pid));
    return (departure) => {
      timer?.cancel();
      writers.delete(writer);
      if (writers.size === 0) this.attached.delete(id);
      this.depart(writer, departure);
    };
  }

  async whenRecorded(): Promise<void> {
    const saving = this.saves?.inFlight ?? null;
    const inFlight: Promise<unknown> | null =
      saving === null ? this.runs.inFlight : Promise.all([saving, this.runs.inFlight]);
    // After a timeout, the notes stay pending.
    if (inFlight !== null) await withTimeout(inFlight, RECORD_TIMEOUT_MS, this.options.clock).catch(() => undefined);
  }

  /** Records the writers that were dropped while this node was expired. */
  reconcile(ids: Iterable<VolumeId> = this.attached.keys()): void {
    const { node, recordOf } = this.options;
    for (const id of ids) {
      for (const writer of this.attached.get(id) ?? []) {
        const entry = recordOf(id)?.writers?.find((each) => each.node === node && each.name === writer.name);
        if (!entry?.attached && !this.pending.has(keyOf(writer))) this.note(writer, null);
      }
    }
  }

  /** The clients of a stopping process stay on record. The next process resumes or awaits them. */
  async stop(): Promise<void> {
    await this.whenRecorded();
    this.isStopped = true;
  }

  /** A connection that outlives its process belongs to a child, as with `nbd-client -persist`. */
  private checkProcess(writer: Writer, pid: number): void {
    if (this.options.processExists(pid)) return;
    writer.pid = null;
    this.savePids();
  }

  private depart(writer: Writer, { isVoluntary, hasWritten }: Departure): void {
    if (!isVoluntary) {
      this.awaited.add(writer);
      this.note(writer, 'lost');
      return;
    }
    // Without a process to compare, a client that has written is taken for the awaited one.
    if (hasWritten) this.awaited.remove(writer, null);
    this.note(writer, hasWritten && !this.awaited.has(writer) ? 'finished' : null);
  }

  private savePids(): void {
    if (!this.isStopped) void this.saves?.run();
  }

  private allProcesses(): WriterProcess[] {
    const attached = [...this.attached.values()].flatMap((writers) => [...writers]);
    return [...attached.map(({ id, name, pid }) => ({ id, name, pid })), ...this.awaited.all()];
  }

  private writersOf({ id, name }: NameUse): Writer[] {
    return [...(this.attached.get(id) ?? [])].filter((writer) => writer.name === name);
  }

  private note(use: NameUse & Partial<Peer>, event: WriterNote['event']): void {
    const { id, name } = use;
    const { recordOf, bootId } = this.options;
    this.savePids();
    if (this.isStopped || recordOf(id) === null) return;
    const earlier = this.pending.get(keyOf(use));
    const writers = this.writersOf(use);
    const usesTcp = earlier?.bootId === null || [use, ...writers].some(({ isLocal }) => isLocal === false);
    this.pending.set(keyOf(use), {
      id,
      name,
      attached: writers.length > 0,
      bootId: usesTcp ? null : bootId,
      event: event ?? earlier?.event ?? null,
    });
    void this.runs.run();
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
