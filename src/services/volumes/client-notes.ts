/** Keeps the registry's record of the volumes that have clients at this node up to date. */
import { batchesOf, type Clock, CoalescedRuns, type Log, type VolumeId } from '../../base/index.ts';
import type { Attachments } from '../../cluster/fanout/methods.ts';
import type { Command, Registry } from '../../registry/index.ts';
import type { VolumeStats } from '../../volume/index.ts';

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
  /**
   * `awaited` has the volumes that had a client of the previous data process, and none since. It is null until the
   * local registry has caught up, and every note counts until then.
   */
  private grace: { untilMs: number; awaited: Set<VolumeId> | null } = { untilMs: 0, awaited: new Set() };
  private isStopped = false;

  constructor(options: ClientNotesOptions) {
    this.options = options;
  }

  /** Must be called before a new data process is activated. */
  processStarted(): void {
    this.grace = { untilMs: this.options.clock.nowMs() + RECONNECT_MS, awaited: null };
  }

  /** Returns an entry for each of the volumes whose clients may still reconnect. */
  awaitedClients(ids: readonly VolumeId[] = []): VolumeStats[] {
    return ids.filter((id) => this.awaits(id)).map((id) => ({ id, clients: 0, blocks: null, awaitsClients: true }));
  }

  private awaits(id: VolumeId): boolean {
    const { node, registry, clock } = this.options;
    const { untilMs, awaited } = this.grace;
    if (awaited?.has(id) === false || !registry.clientNodesOf(id).includes(node)) return false;
    // An idle guest reconnects only with its next request. A sticky open declares that the guest is still running.
    const isSticky = registry.recordById(id)?.hold?.holders.some((holder) => holder.node === node && holder.sticky);
    return isSticky === true || clock.nowMs() < untilMs;
  }

  /** Called for each new client, and with each heartbeat. No client waits for the note. */
  update(attachments: Attachments): void {
    if (this.isStopped) return;
    this.latest = attachments;
    const { node, registry } = this.options;
    if (registry.node(node)?.livenessEpoch === attachments.livenessEpoch)
      this.grace.awaited ??= new Set(registry.volumesWithClientsAt(node));
    for (const id of attachments.ids ?? []) this.grace.awaited?.delete(id);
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
    if (ids === null || !own?.alive || own.livenessEpoch !== livenessEpoch) return;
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
