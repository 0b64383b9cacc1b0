/** Keeps the registry's record of the volumes that have clients at this node up to date. */
import { batchesOf, type Clock, CoalescedRuns, type Log, type VolumeId } from '../../base/index.ts';
import { CLIENT_NODES_LEVEL, type Command, type Registry } from '../../registry/index.ts';
import type { VolumeStats } from '../../volume/index.ts';
import type { Attachments } from './fanout/methods.ts';

const IDS_PER_COMMAND = 2000;
/** QEMU waits up to 16 s between its attempts to reconnect. */
const RECONNECT_MS = 20_000;

export interface ClientNotesOptions {
  readonly node: string;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
  /** Behaves like `proposeUntilKnown`, so that an older note never overtakes a newer one. */
  readonly propose: (command: Extract<Command, { type: 'noteClients' }>) => Promise<unknown>;
}

export class ClientNotes {
  private readonly options: ClientNotesOptions;
  private readonly runs = new CoalescedRuns(() => this.publish());
  private latest: Attachments | null = null;
  /** Until then, the notes of the previous data process stay, except for volumes that have had a client since. */
  private grace = { untilMs: 0, returned: new Set<VolumeId>() };
  private isStopped = false;

  constructor(options: ClientNotesOptions) {
    this.options = options;
  }

  /** Must be called before a new data process is activated. */
  processStarted(): void {
    this.grace = { untilMs: this.options.clock.nowMs() + RECONNECT_MS, returned: new Set() };
  }

  /** Returns an entry for each of the volumes whose clients may still reconnect. */
  awaitedClients(ids: readonly VolumeId[] = []): VolumeStats[] {
    return ids.filter((id) => this.awaits(id)).map((id) => ({ id, clients: 0, blocks: null, awaitsClients: true }));
  }

  private awaits(id: VolumeId): boolean {
    const { node, registry, clock } = this.options;
    const { untilMs, returned } = this.grace;
    return clock.nowMs() < untilMs && !returned.has(id) && registry.clientNodesOf(id).includes(node);
  }

  /** Called for each new client, and with each heartbeat. No client waits for the note. */
  update(attachments: Attachments): void {
    if (this.isStopped) return;
    this.latest = attachments;
    if (this.options.clock.nowMs() < this.grace.untilMs)
      for (const id of attachments.ids ?? []) this.grace.returned.add(id);
    this.runs.run().catch((error: unknown) => {
      this.options.log.info({ error: String(error) }, 'the clients of this node are not recorded yet; retrying');
    });
  }

  /** The clients that a stopping node disconnects stay on record, because they wait for its next start. */
  stop(last: Attachments | null): void {
    if (last !== null) this.update(last);
    this.isStopped = true;
  }

  private async publish(): Promise<void> {
    const { node, registry, propose } = this.options;
    const { ids, livenessEpoch } = this.latest!;
    const own = registry.node(node);
    if (registry.level < CLIENT_NODES_LEVEL || ids === null || !own?.alive || own.livenessEpoch !== livenessEpoch)
      return;
    const actual = new Set<VolumeId>(ids.filter((id) => registry.recordById(id) !== null));
    const recorded = new Set(registry.volumesWithClientsAt(node));
    const differing = [...actual, ...recorded].filter((id) => actual.has(id) !== recorded.has(id) && !this.awaits(id));
    for (const changed of batchesOf(differing, IDS_PER_COMMAND)) {
      const attached = changed.filter((id) => actual.has(id));
      const detached = changed.filter((id) => recorded.has(id));
      await propose({ type: 'noteClients', node, livenessEpoch, attached, detached });
    }
  }
}
