/** Derives the registry's record of this node's named writers from the table of its clients (ADR 49). */
import {
  type Clock,
  CoalescedRuns,
  type LivenessEpoch,
  type Log,
  pause,
  type VolumeId,
  withTimeout,
} from '../../base/index.ts';
import type { WriterLog } from '../../gateway/nbd/client-exports.ts';
import type { Command, VolumeRecord, WriterNote } from '../../registry/index.ts';
import type { Link } from './client-file.ts';
import type { ClientTable } from './client-table.ts';

/** A client must be served without a leader too. */
const RECORD_TIMEOUT_MS = 1000;
const RETRY_MS = 250;
const NOTES_PER_COMMAND = 64;

export interface NamedWritersOptions {
  readonly node: string;
  readonly bootId: string;
  readonly clients: Pick<ClientTable, 'reservations' | 'hadOnlyProcesses' | 'awaitUnknownWriter'>;
  readonly recordOf: (id: VolumeId) => VolumeRecord | null;
  readonly livenessEpoch: () => LivenessEpoch;
  /** Behaves like `proposeUntilKnown`, so that an older note never overtakes a newer one. */
  readonly propose: (command: Extract<Command, { type: 'noteWriters' }>) => Promise<unknown>;
  readonly clock: Clock;
  readonly log: Log;
}

export class NamedWriters implements WriterLog {
  private readonly options: NamedWritersOptions;
  /** One entry for each volume and name. */
  private readonly pending = new Map<string, WriterNote>();
  private readonly runs = new CoalescedRuns(() => this.publish());
  private state: 'new' | 'running' | 'stopped' = 'new';

  constructor(options: NamedWritersOptions) {
    this.options = options;
  }

  /** Must be called once the clients of the previous process are resumed, and before any new client attaches. */
  begin(records: readonly VolumeRecord[]): void {
    const { clients } = this.options;
    this.state = 'running';
    for (const { id, writers = [] } of records) {
      for (const { name, node, awaited, bootId } of writers) {
        if (node !== this.options.node) continue;
        const lacksClient = awaited || !this.linksOf(id, name).some(isOpen);
        const hasRebooted = bootId !== null && bootId !== this.options.bootId;
        if (lacksClient && !hasRebooted && !clients.hadOnlyProcesses(id, name)) clients.awaitUnknownWriter(id, name);
        if (!this.linksOf(id, name).every(isOpen)) this.note(id, name, 'lost');
        else if (lacksClient) this.note(id, name, 'gone');
      }
    }
    this.reconcile(records.map(({ id }) => id));
  }

  /** Must be called for each `onNameChange` of the table. */
  update(id: VolumeId, link: Link, event: WriterNote['event']): void {
    const others = this.linksOf(id, link.name).filter((each) => each !== link);
    // A name stays awaited until the last of its lost writers is back or gone.
    const change = event === 'lost' || others.every(isOpen) ? event : null;
    const isCovered = others.some((other) => other.isOpen && other.isLocal === link.isLocal);
    if (change !== null || !isCovered) this.note(id, link.name, change, link.isLocal);
  }

  async whenRecorded(): Promise<void> {
    const { inFlight } = this.runs;
    // After a timeout, the notes stay pending.
    if (inFlight !== null) await withTimeout(inFlight, RECORD_TIMEOUT_MS, this.options.clock).catch(() => undefined);
  }

  /** Records the writers that were dropped while this node was expired. */
  reconcile(ids: Iterable<VolumeId>): void {
    const { node, clients, recordOf } = this.options;
    for (const id of ids) {
      for (const { name } of clients.reservations(id).filter(isOpen)) {
        const entry = recordOf(id)?.writers?.find((each) => each.node === node && each.name === name);
        if (!entry?.attached && !this.pending.has(keyOf(id, name))) this.note(id, name, null);
      }
    }
  }

  /** The clients of a stopping process stay on record. The next process resumes or awaits them. */
  async stop(): Promise<void> {
    await this.whenRecorded();
    this.state = 'stopped';
  }

  private linksOf(id: VolumeId, name: string): Link[] {
    return this.options.clients.reservations(id).filter((link) => link.name === name);
  }

  private note(id: VolumeId, name: string, event: WriterNote['event'], isLocal = true): void {
    const { recordOf, bootId } = this.options;
    if (this.state !== 'running' || recordOf(id) === null) return;
    const earlier = this.pending.get(keyOf(id, name));
    const open = this.linksOf(id, name).filter(isOpen);
    const usesTcp = earlier?.bootId === null || !isLocal || open.some((link) => !link.isLocal);
    this.pending.set(keyOf(id, name), {
      id,
      name,
      attached: open.length > 0,
      bootId: usesTcp ? null : bootId,
      event: event ?? earlier?.event ?? null,
    });
    void this.runs.run();
  }

  /** Ends when the notes that are pending now are committed, so that later clients do not delay earlier ones. */
  private async publish(): Promise<void> {
    const { node, livenessEpoch, propose, clock, log } = this.options;
    const due = [...this.pending];
    while (due.length > 0 && this.state === 'running') {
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

function isOpen(link: Link): boolean {
  return link.isOpen;
}

function keyOf(id: VolumeId, name: string): string {
  return `${id}/${name}`;
}
