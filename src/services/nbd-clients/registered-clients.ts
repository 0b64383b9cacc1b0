/**
 * Registers a client's volume at the leader before the client is served, so that client counts and in-use checks need
 * to call only the nodes that have clients.
 */
import { type Clock, CoalescedRuns, type LivenessEpoch, type VolumeId, withTimeout } from '../../base/index.ts';
import { type Attachments, REGISTER_TIMEOUT_MS } from '../../cluster/fanout/methods.ts';
import type { Attachment, Device, DeviceDescription, DeviceDirectory, VolumeStats } from '../../volume/index.ts';

export interface RegisteredClientsOptions {
  readonly directory: DeviceDirectory;
  readonly stats: () => readonly VolumeStats[];
  /** Returns the volumes whose clients have no connection, but may reconnect. */
  readonly awaited?: () => readonly VolumeId[];
  readonly livenessEpoch: () => LivenessEpoch;
  readonly clientLimit: number;
  readonly register: (attachments: Attachments) => Promise<void>;
  readonly clock: Clock;
}

export class RegisteredClients implements DeviceDirectory {
  private readonly options: RegisteredClientsOptions;
  private readonly registrations: CoalescedRuns;
  private sequence = 0;
  hasBegun = false;

  constructor(options: RegisteredClientsOptions) {
    this.options = options;
    this.registrations = new CoalescedRuns(() => options.register(this.collect()));
  }

  /** Must be called once the clients of the previous process are resumed, and before any new client attaches. */
  begin(): void {
    this.hasBegun = true;
  }

  attachments(): Attachments | null {
    return this.hasBegun ? this.collect() : null;
  }

  async attach(name: string, opening: number | null = null, isHostDevice = false): Promise<Device> {
    const { directory, clock } = this.options;
    const device = await directory.attach(name, opening, isHostDevice);
    // A client must be served without a leader too. Within a few heartbeats, the leader receives a new report or
    // discards the old one. No write depends on that, because the owner of a volume counts its clients itself.
    await withTimeout(this.registrations.run(), REGISTER_TIMEOUT_MS, clock).catch(() => undefined);
    return device;
  }

  reattach(attachment: Attachment): Device {
    return this.options.directory.reattach(attachment);
  }

  describe(name: string): DeviceDescription | Promise<DeviceDescription> {
    return this.options.directory.describe(name);
  }

  names(): string[] {
    return this.options.directory.names();
  }

  private collect(): Attachments {
    const { stats, awaited, livenessEpoch, clientLimit } = this.options;
    const used = stats().filter(({ clients }) => clients > 0);
    return {
      livenessEpoch: livenessEpoch(),
      sequence: ++this.sequence,
      ids: [...new Set([...used.map(({ id }) => id), ...(awaited?.() ?? [])])],
      clients: { attached: used.reduce((sum, { clients }) => sum + clients, 0), limit: clientLimit },
    };
  }
}
