/** Keeps the registry's record of the volumes that have or await clients at this node up to date. */
import { batchesOf, CoalescedRuns, type Log, type VolumeId } from '../../base/index.ts';
import type { Attachments } from '../../cluster/fanout/methods.ts';
import type { Command, Registry } from '../../registry/index.ts';

const IDS_PER_COMMAND = 2000;

export interface ClientNotesOptions {
  readonly node: string;
  readonly registry: Registry;
  readonly log: Log;
  /** Behaves like `proposeUntilKnown`, so that an older note never overtakes a newer one. */
  readonly propose: (command: Extract<Command, { type: 'noteClients' }>) => Promise<unknown>;
}

export class ClientNotes {
  private readonly options: ClientNotesOptions;
  private readonly runs = new CoalescedRuns(() => this.publish());
  private latest: Attachments | null = null;
  private isStopped = false;

  constructor(options: ClientNotesOptions) {
    this.options = options;
  }

  /** Called for each new client, and with each heartbeat. No client waits for the note. */
  update(attachments: Attachments): void {
    if (this.isStopped) return;
    this.latest = attachments;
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
    const differing = [...actual, ...recorded].filter((id) => actual.has(id) !== recorded.has(id));
    for (const changed of batchesOf(differing, IDS_PER_COMMAND)) {
      const attached = changed.filter((id) => actual.has(id));
      const detached = changed.filter((id) => recorded.has(id));
      await propose({ type: 'noteClients', node, livenessEpoch, attached, detached });
    }
  }
}
